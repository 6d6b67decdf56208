import MartletBase
package import MartletProto

/// Consecutive keys of a range: a `RangeResponse`, or a cheaper decoding of one.
package protocol RangePiece: Message {
  /// The store's revision when the piece was read. It is 0 in most pieces of a stream.
  var revision: Int64 { get }
  /// Whether the range has further keys. With revision filters, none of them may match.
  var more: Bool { get set }
  /// The number of keys in the range from this piece on, regardless of filters and limits.
  var count: Int64 { get set }
  /// The number of keys in this piece.
  var keyCount: Int { get }
  var lastKey: [UInt8]? { get }
  /// The size of the piece's keys and values.
  var contentBytes: Int { get }

  /// Decodes a `RangeStreamResponse`.
  init(decodingStreamed bytes: UnsafeRawBufferPointer) throws(DecodeError)
}

extension RangePiece {
  /// Converts a response that was composed by the client.
  package init(converting response: Etcdserverpb.RangeResponse) throws(ClientError) {
    guard let piece = response as? Self ?? (try? Self(decoding: response.encoded())) else {
      throw .malformed("the keys cannot be decoded")
    }
    self = piece
  }
}

extension Etcdserverpb.RangeResponse: RangePiece {
  package var revision: Int64 { header?.revision ?? 0 }
  package var keyCount: Int { kvs.count }
  package var lastKey: [UInt8]? { kvs.last?.key }
  package var contentBytes: Int { kvs.reduce(0) { $0 + $1.key.count + $1.value.count } }

  package init(decodingStreamed bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    self = try Etcdserverpb.RangeStreamResponse(decoding: bytes).rangeResponse ?? Self()
  }
}

/// A `RangeStreamResponse`, decoded as a piece. It is never sent.
struct StreamedPiece<Piece: RangePiece>: Message {
  var piece = Piece()

  static var messageName: String { Etcdserverpb.RangeStreamResponse.messageName }

  init() {}

  init(decoding bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    piece = try Piece(decodingStreamed: bytes)
  }

  func encode(into writer: inout ByteWriter) {}
  var encodedSize: Int { 0 }
}
