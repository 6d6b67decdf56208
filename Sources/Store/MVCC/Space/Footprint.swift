/// What changes of keys take of the two resources that the store needs for them, in bytes.
package struct Footprint: Equatable, Sendable {
  package enum Resource: Sendable { case file, memory }

  /// Space in the store's file.
  package var file: Int = 0
  /// Memory in the key index. It is an estimate from the content alone, and usually a little too high.
  package var memory: Int = 0

  /// A key's share of the nodes, when they are half full.
  private static let nodeBytesPerKey: Int = 32
  /// An older change takes 16 bytes in a block that has a header, and grows by doubling.
  static let updateMemoryBytes: Int = 48

  package init(file: Int = 0, memory: Int = 0) {
    self.file = file
    self.memory = memory
  }

  /// The memory for a key, from its creation until a compaction has passed its deletion.
  @inline(__always)
  static func memory(ofKey count: Int) -> Int {
    KeySlab.bytes(for: KeyRecord.headerBytes + count) + nodeBytesPerKey
  }

  package subscript(resource: Resource) -> Int { resource == .file ? file : memory }

  @inline(__always)
  package static func + (left: Self, right: Self) -> Self {
    Self(file: left.file + right.file, memory: left.memory + right.memory)
  }

  @inline(__always)
  package static func - (left: Self, right: Self) -> Self {
    Self(file: left.file - right.file, memory: left.memory - right.memory)
  }

  @inline(__always)
  static func += (left: inout Self, right: Self) { left = left + right }

  static func -= (left: inout Self, right: Self) { left = left - right }

  /// The smaller amount of each resource.
  package func limited(to other: Self) -> Self {
    Self(file: min(file, other.file), memory: min(memory, other.memory))
  }

  /// The larger amount of each resource.
  @inline(__always)
  func raised(to other: Self) -> Self {
    Self(file: max(file, other.file), memory: max(memory, other.memory))
  }

  func scaled(by share: Double) -> Self {
    Self(file: Int(Double(file) * share), memory: Int(Double(memory) * share))
  }
}
