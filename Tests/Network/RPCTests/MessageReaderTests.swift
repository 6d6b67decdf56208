import MartletBase
import MartletRPC
import MartletRPCServer
import Testing

@Suite struct MessageReaderTests {
  struct Outcome: Equatable {
    var messages: [[UInt8]] = []
    var compressed: [Bool] = []
    var failure: RPCStatus?
    var held = 0
  }

  /// Gives the pieces to a reader and collects the results.
  static func read(_ pieces: [[UInt8]], max: Int = 1000) -> Outcome {
    var reader = MessageReader()
    var outcome = Outcome()
    for piece in pieces {
      piece.withUnsafeBytes { bytes in
        var data = bytes
        while outcome.failure == nil {
          switch reader.next(from: &data, messageBytesMax: max) {
          case .message(let message, let isCompressed):
            outcome.messages.append([UInt8](message))
            outcome.compressed.append(isCompressed)
          case .needsMore:
            return
          case .failure(let status):
            outcome.failure = status
          }
        }
      }
    }
    outcome.held = reader.heldBytes
    return outcome
  }

  @Test(arguments: 0...5)
  func onlyThePrefixOfALongMessageIsTaken(split: Int) {
    let bytes: [UInt8] = Self.frame([1, 2]) + Self.frame([3, 4, 5])
    var reader = MessageReader()
    var taken: [[UInt8]] = []
    var left: Int = 0
    for piece in [bytes[..<(6 + split)], bytes[(6 + split)...]] {
      piece.withUnsafeBytes { bytes in
        var data = bytes
        while taken.count < 2 {
          if let prefix = reader.takePrefix(from: &data, ofMessageAbove: 2) {
            taken.append(prefix)
          } else if case .message(let message, _) = reader.next(from: &data, messageBytesMax: 9) {
            taken.append([UInt8](message))
          } else {
            break
          }
        }
        left += data.count
      }
    }
    #expect(taken == [[1, 2], [0, 0, 0, 0, 3]] && left == 3 && reader.heldBytes == 0)
  }

  static func frame(_ message: [UInt8], flag: UInt8 = 0) -> [UInt8] {
    let length = UInt32(message.count)
    return [flag] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: length >> $0) } + message
  }

  static let messages: [[UInt8]] = [[], [1], [2, 3, 4, 5, 6, 7], [], [UInt8](0..<40)]

  @Test func cutAnywhereGivesTheSameMessages() {
    let stream = Self.messages.flatMap { Self.frame($0) }
    for cut in 0...stream.count {
      for second in [cut, (cut + stream.count) / 2, stream.count] {
        let pieces = [
          [UInt8](stream[..<cut]), [UInt8](stream[cut..<second]), [UInt8](stream[second...]),
        ]
        let outcome = Self.read(pieces)
        #expect(outcome.messages == Self.messages, "cuts \(cut), \(second)")
        #expect(outcome.held == 0)
      }
    }
  }

  @Test func byteByByte() {
    let stream = Self.messages.flatMap { Self.frame($0, flag: 1) }
    let outcome = Self.read(stream.map { [$0] })
    #expect(outcome.messages == Self.messages)
    #expect(outcome.compressed == [true, true, true, true, true])
  }

  @Test func unfinishedMessageIsHeld() {
    let stream = Self.frame([1, 2, 3])
    for length in 0..<stream.count {
      let outcome = Self.read([[UInt8](stream[..<length])])
      #expect(outcome.messages.isEmpty)
      #expect(outcome.held == length)
    }
  }

  @Test(arguments: [false, true])
  func limitHoldsBeforeAnyByteOfTheMessage(isChopped: Bool) {
    let prefix: [UInt8] = [0, 0, 0, 3, 233]
    let outcome = Self.read(isChopped ? prefix.map { [$0] } : [prefix], max: 1000)
    #expect(
      outcome.failure
        == RPCStatus(
          .resourceExhausted,
          "grpc: received message larger than max (1001 vs. 1000)"
        )
    )
    #expect(Self.read([Self.frame([UInt8](repeating: 1, count: 1000))]).failure == nil)
  }

  @Test(arguments: [false, true])
  func unknownFlagIsRefused(isChopped: Bool) {
    let bytes = Self.frame([1], flag: 2)
    let outcome = Self.read(isChopped ? bytes.map { [$0] } : [bytes])
    #expect(outcome.failure == .internal("grpc: received unexpected payload format 2"))
  }

  @Test func aSharedBufferOutlivesLaterMessages() {
    let messages = [100_000, 20_000, 1_000_000, 3].map { count in
      (0..<count).map { UInt8(truncatingIfNeeded: $0 &* count / 7) }
    }
    let stream = messages.flatMap { Self.frame($0) }
    var reader = MessageReader()
    var kept: [SharedBytes?] = []
    for start in stride(from: 0, to: stream.count, by: 16_384) {
      stream[start...].prefix(16_384).withUnsafeBytes { piece in
        var data = piece
        while case .message(let message, _) = reader.next(from: &data, messageBytesMax: 1 << 20) {
          kept.append(reader.shareBuffer()?.slice(message))
          let held = reader.heldBytes
          #expect(held == 0)
        }
        let unfinished = reader.shareBuffer()
        #expect(unfinished == nil)
      }
    }
    let isIntact = kept.map { $0?.array } == [messages[0], nil, messages[2], nil]
    #expect(isIntact)
  }

  @Test func resetForgets() {
    var reader = MessageReader()
    [UInt8]([0, 0, 0, 0, 9, 1, 2]).withUnsafeBytes { bytes in
      var data = bytes
      _ = reader.next(from: &data, messageBytesMax: 100)
    }
    reader.reset()
    #expect(reader.heldBytes == 0)
    Self.frame([5]).withUnsafeBytes { bytes in
      var data = bytes
      guard case .message(let message, _) = reader.next(from: &data, messageBytesMax: 100) else {
        Issue.record("no message")
        return
      }
      #expect([UInt8](message) == [5])
    }
  }
}
