import MartletBase
import MartletFiles

/// Which of the unsynced changes survive a power failure.
enum Survival: CaseIterable {
  case nothing
  case everything
  /// The first changes; the last of these only in part.
  case prefix
  /// Some sectors of some changes, in any combination.
  case sectors
}

/// The content of a file, both as processes see it and as it is on the disk.
struct SimulatedInode {
  private enum Change {
    case write(offset: Int, bytes: [UInt8])
    case grow(Int)
  }

  static let sectorBytes = 512

  private(set) var current: [UInt8] = []
  private var durable: [UInt8] = []
  private var changes: [Change] = []

  init(durable bytes: [UInt8] = []) {
    current = bytes
    durable = bytes
  }

  mutating func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
    Self.patch(&current, bytes, at: offset)
    changes.append(.write(offset: offset, bytes: Array(bytes)))
  }

  mutating func grow(to size: Int) {
    guard size > current.count else { return }
    Self.grow(&current, to: size)
    changes.append(.grow(size))
  }

  mutating func sync() {
    for change in changes { apply(change) }
    changes.removeAll()
  }

  /// Simulates a failed sync: any part of the changes reaches the disk, and the rest counts as clean.
  mutating func failSync(_ random: inout SeededGenerator) {
    apply(Survival.allCases.randomElement(using: &random) ?? .nothing, &random)
    changes.removeAll()
  }

  mutating func crash(_ survival: Survival, _ random: inout SeededGenerator) {
    apply(survival, &random)
    changes.removeAll()
    current = durable
  }

  /// Changes the content in memory and on the disk alike, as damage does.
  mutating func damage(_ change: (inout [UInt8]) -> Void) {
    change(&current)
    change(&durable)
  }

  private mutating func apply(_ survival: Survival, _ random: inout SeededGenerator) {
    switch survival {
    case .nothing:
      break
    case .everything:
      for change in changes { apply(change) }
    case .prefix:
      let whole = Int.random(in: 0...changes.count, using: &random)
      for change in changes[..<whole] { apply(change) }
      if whole < changes.count, case .write(let offset, let bytes) = changes[whole] {
        let count = Int.random(in: 0...bytes.count, using: &random)
        bytes[..<count].withUnsafeBytes { Self.patch(&durable, $0, at: offset) }
      }
    case .sectors:
      for change in changes {
        guard case .write(let offset, let bytes) = change else {
          if Bool.random(using: &random) { apply(change) }
          continue
        }
        var at = 0
        while at < bytes.count {
          let sectorEnd = ((offset + at) / Self.sectorBytes + 1) * Self.sectorBytes - offset
          let end = min(bytes.count, sectorEnd)
          if Bool.random(using: &random) {
            bytes[at..<end].withUnsafeBytes { Self.patch(&durable, $0, at: offset + at) }
          }
          at = end
        }
      }
    }
  }

  private mutating func apply(_ change: Change) {
    switch change {
    case .write(let offset, let bytes):
      bytes.withUnsafeBytes { Self.patch(&durable, $0, at: offset) }
    case .grow(let size):
      Self.grow(&durable, to: size)
    }
  }

  private static func grow(_ bytes: inout [UInt8], to size: Int) {
    guard size > bytes.count else { return }
    bytes.append(contentsOf: repeatElement(0, count: size - bytes.count))
  }

  private static func patch(
    _ target: inout [UInt8],
    _ bytes: UnsafeRawBufferPointer,
    at offset: Int
  ) {
    guard bytes.count > 0 else { return }
    grow(&target, to: offset + bytes.count)
    target.withUnsafeMutableBytes { raw in
      UnsafeMutableRawBufferPointer(rebasing: raw[offset..<offset + bytes.count])
        .copyMemory(from: bytes)
    }
  }
}

/// The files, names and faults of a simulated disk. It is a value, so a copy of it is a snapshot.
struct SimulatedDisk {
  private enum NameChange {
    case link(String, Int)
    case unlink(String)
    case rename(String, String)
  }

  struct Fault {
    var operation: FileOperation
    /// How many calls still succeed before the one that fails.
    var skip: Int
    var code: Int32
  }

  var random: SeededGenerator
  private(set) var inodes: [Int: SimulatedInode] = [:]
  private(set) var names: [String: Int] = [:]
  private var durableNames: [String: Int] = [:]
  private var nameChanges: [NameChange] = []
  private var nextInode = 1
  var directories: Set<String> = []
  var locked: Set<String> = []
  /// Raised by each crash or restart. File handles of earlier generations are invalid.
  var generation = 0
  /// Raised by each crash.
  private(set) var bootID: UInt64 = 1
  var faults: [Fault] = []
  var bytesMax: Int?
  var held: Set<FileOperation> = []
  var hangingCount = 0
  /// Hanging calls continue when this changes.
  var resumeCount = 0
  var operationCount = 0
  /// The number of the operation from which on all fail; nil if none do.
  var stopAt: Int?

  init(seed: UInt64) {
    random = SeededGenerator(seed: seed)
  }

  var usedBytes: Int { Set(names.values).reduce(0) { $0 + (inodes[$1]?.current.count ?? 0) } }

  mutating func create(_ path: String, _ inode: SimulatedInode = SimulatedInode()) -> Int {
    let number = nextInode
    nextInode += 1
    inodes[number] = inode
    names[path] = number
    nameChanges.append(.link(path, number))
    return number
  }

  mutating func rename(_ source: String, to target: String) -> Bool {
    guard let number = names.removeValue(forKey: source) else { return false }
    names[target] = number
    nameChanges.append(.rename(source, target))
    return true
  }

  mutating func remove(_ path: String) -> Bool {
    guard names.removeValue(forKey: path) != nil else { return false }
    nameChanges.append(.unlink(path))
    return true
  }

  mutating func syncNames() {
    for change in nameChanges { apply(change) }
    nameChanges.removeAll()
  }

  mutating func withInode<Result>(
    _ number: Int,
    _ body: (inout SimulatedInode, inout SeededGenerator) -> Result
  ) -> Result? {
    guard var inode = inodes.removeValue(forKey: number) else { return nil }
    defer { inodes[number] = inode }
    return body(&inode, &random)
  }

  /// Simulates a power failure: unsynced bytes survive in part, and unsynced changes of names up to some
  /// point.
  mutating func crash() {
    let kept = Int.random(in: 0...nameChanges.count, using: &random)
    for change in nameChanges[..<kept] { apply(change) }
    nameChanges.removeAll()
    names = durableNames
    let survival = Survival.allCases.randomElement(using: &random) ?? .nothing
    for number in inodes.keys.sorted() {
      _ = withInode(number) { inode, random in inode.crash(survival, &random) }
    }
    let named = Set(names.values)
    inodes = inodes.filter { named.contains($0.key) }
    bootID += 1
    restart()
  }

  /// Simulates a restart of the process only: the system keeps all that was written.
  mutating func restart() {
    generation += 1
    locked.removeAll()
    faults.removeAll()
    stopAt = nil
  }

  private mutating func apply(_ change: NameChange) {
    switch change {
    case .link(let path, let number):
      durableNames[path] = number
    case .unlink(let path):
      durableNames.removeValue(forKey: path)
    case .rename(let source, let target):
      durableNames[target] = durableNames.removeValue(forKey: source)
    }
  }
}
