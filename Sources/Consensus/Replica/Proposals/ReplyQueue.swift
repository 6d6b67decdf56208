package import MartletBase
package import MartletMVCC

/// Answers for the calls of one event loop, gathered until they are handed over in one piece.
///
/// The block is a run of frames: the call's number (64 bits), the outcome (8 bits: 0, a `RequestError`,
/// or `piecesOutcome`), the length of the message (32 bits), all little endian, and the message. After
/// an error, the message is empty or a text with details.
/// Responses that come in pieces are not among the bytes: a `LongResponses` holds them, which is the
/// block's owner. It also names the calls that wait for a physical compaction.
package final class ReplyQueue {
  static let frameHeaderBytes = 13
  static let outcomeOffset = 8
  static let lengthOffset = 9
  /// Within the sizes that malloc serves from its fastest lists.
  static let initialCapacity = 1024
  static let capacityMax = 1 << 20

  /// The outcome of a call whose response is the next of the `LongResponses`.
  package static let piecesOutcome = UInt8.max

  private var writer = ByteWriter(capacity: ReplyQueue.initialCapacity)
  private var long: [ResponsePieces] = []

  /// See `LongResponses.waitingCompactions`.
  var waitingCompactions: [UInt64]?

  package init() {}

  package var isEmpty: Bool { writer.count == 0 && waitingCompactions == nil }

  /// Adds the answer to one call: what `encode` writes, or else the pieces that it returns, or the
  /// error that it throws, in which case all that it wrote is removed. Returns whether it was a
  /// message.
  @discardableResult
  func reply(
    to call: UInt64,
    _ encode: (inout ByteWriter) throws(RequestError) -> ResponsePieces?
  ) -> Bool {
    let start = writer.count
    writer.append(integer: call.littleEndian)
    writer.append(byte: 0)
    writer.append(integer: UInt32(0))
    var isMessage = true
    do throws(RequestError) {
      if let pieces = try encode(&writer) {
        long.append(pieces)
        writer.overwrite(integer: Self.piecesOutcome, at: start + Self.outcomeOffset)
      }
    } catch {
      isMessage = false
      writer.truncate(to: start + Self.frameHeaderBytes)
      writer.overwrite(integer: error.rawValue, at: start + Self.outcomeOffset)
    }
    let length = writer.count - start - Self.frameHeaderBytes
    writer.overwrite(integer: UInt32(length).littleEndian, at: start + Self.lengthOffset)
    return isMessage
  }

  /// Adds details to the latest response, which must be an error without any.
  func explainLastFailure(_ text: String) {
    let start = writer.count - Self.frameHeaderBytes
    let bytes = Array(text.utf8)
    bytes.withUnsafeBytes { writer.append($0) }
    writer.overwrite(integer: UInt32(bytes.count).littleEndian, at: start + Self.lengthOffset)
  }

  /// Runs `encode` for its effects and keeps nothing. Returns whether it did not throw.
  @discardableResult
  func discard(_ encode: (inout ByteWriter) throws(RequestError) -> ResponsePieces?) -> Bool {
    let start = writer.count
    defer { writer.truncate(to: start) }
    do throws(RequestError) {
      _ = try encode(&writer)
      return true
    } catch {
      // No call waits here that could get the error.
      return false
    }
  }

  /// Returns the answers that were added since the last call as one block.
  package func take() -> ByteBlock {
    // The next block is likely to be about as large.
    let next = min(max(writer.count + writer.count / 4, Self.initialCapacity), Self.capacityMax)
    if long.isEmpty, waitingCompactions == nil { return writer.takeBlock(nextCapacity: next) }
    defer { long = [] }
    let owner = LongResponses(long, waitingCompactions: waitingCompactions.take())
    return writer.takeBlock(nextCapacity: next, owner: owner)
  }

  /// One answer, valid while its block exists.
  package enum Answer {
    case message(UnsafeRawBufferPointer)
    /// The response to a change that is done, still to be read from the store.
    case pieces(ResponsePieces)
    case failure(RequestError)
  }

  /// The responses of a block that come in pieces, in the order of their calls.
  package final class LongResponses: Sendable {
    package let responses: [ResponsePieces]
    /// All calls of the event loop whose physical compactions are applied but not finished; nil if they have not changed.
    let waitingCompactions: [UInt64]?

    init(_ responses: [ResponsePieces], waitingCompactions: [UInt64]?) {
      self.waitingCompactions = waitingCompactions
      self.responses = responses
    }
  }

  /// Calls `body` for each answer of a block that `take()` made.
  @inlinable
  package static func forEachAnswer(
    in block: ByteBlock,
    _ body: (_ call: UInt64, _ answer: Answer) -> Void
  ) {
    forEachDetailedAnswer(in: block) { call, answer, _ in body(call, answer) }
  }

  /// Calls `body` for each answer of a block that `take()` made, with the details of its error if there are any.
  @inlinable
  package static func forEachDetailedAnswer(
    in block: ByteBlock,
    _ body: (_ call: UInt64, _ answer: Answer, _ details: String?) -> Void
  ) {
    let bytes = block.bytes
    var offset = 0
    var longCount = 0
    while offset < bytes.count {
      let call = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
      let outcome = bytes[offset + 8]
      let length = Int(
        UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 9, as: UInt32.self))
      )
      offset += 13
      if let error = RequestError(rawValue: outcome) {
        let text = bytes[offset..<offset + length]
        body(call, .failure(error), text.isEmpty ? nil : String(decoding: text, as: UTF8.self))
      } else if outcome == piecesOutcome, let long = block.owner as? LongResponses {
        body(call, .pieces(long.responses[longCount]), nil)
        longCount += 1
      } else {
        body(call, .message(UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + length])), nil)
      }
      offset += length
    }
  }
}
