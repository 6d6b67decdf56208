package import MartletBase
import MartletClient
package import MartletProto

/// A page of keys with the sizes of their values instead of the values.
///
/// It is decoded without an allocation for each key, which makes reading a million keys twice as fast.
package struct KeyFigures: RangePiece {
  struct Figure: Hashable, Sendable {
    /// Where the key ends in `names`. It begins where the one before it ends.
    var nameEnd: Int
    var valueBytes: Int
    var createRevision: Int64
    var modRevision: Int64
    var version: Int64
  }

  /// All keys, one behind the other.
  private(set) var names: [UInt8] = []
  private(set) var figures: [Figure] = []
  package private(set) var revision: Int64 = 0
  package var more = false
  package var count: Int64 = 0
  package private(set) var contentBytes = 0

  package var keyCount: Int { figures.count }
  package var lastKey: [UInt8]? { figures.isEmpty ? nil : Array(names[range(figures.count - 1)]) }

  /// Where a key lies in `names`.
  func range(_ index: Int) -> Range<Int> {
    (index == 0 ? 0 : figures[index - 1].nameEnd)..<figures[index].nameEnd
  }

  // MARK: Message

  package static var messageName: String { Etcdserverpb.RangeResponse.messageName }

  package init() {}

  package init(decoding bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    let arena: Arena = Self.arena(for: bytes)
    defer { withExtendedLifetime(arena) {} }
    add(try Etcdserverpb.RangeResponse.View(decoding: bytes, in: arena))
  }

  package init(decodingStreamed bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    let arena: Arena = Self.arena(for: bytes)
    defer { withExtendedLifetime(arena) {} }
    let message = try Etcdserverpb.RangeStreamResponse.View(decoding: bytes, in: arena)
    if let response = message.rangeResponse { add(response) }
  }

  /// The decoded message has pointers and lengths for each key besides the bytes.
  private static func arena(for bytes: UnsafeRawBufferPointer) -> Arena {
    Arena(bytesMax: Arena.defaultBytesMax + 4 * bytes.count)
  }

  private mutating func add(_ response: Etcdserverpb.RangeResponse.View) {
    revision = response.header?.revision ?? 0
    more = response.more
    count = response.count
    figures.reserveCapacity(response.kvs.count)
    for pair in response.kvs {
      names.append(contentsOf: pair.key)
      contentBytes += pair.key.count + pair.value.count
      figures.append(
        Figure(
          nameEnd: names.count,
          valueBytes: pair.value.count,
          createRevision: pair.createRevision,
          modRevision: pair.modRevision,
          version: pair.version
        )
      )
    }
  }

  /// It is only received, never sent.
  package func encode(into writer: inout ByteWriter) {}
  package var encodedSize: Int { 0 }
}
