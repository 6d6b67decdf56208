import MartletBase
import MartletJSONGateway
import Testing

/// Reading the frames of a WebSocket client, in pieces of any size.
struct WebSocketReaderTests {
  /// A frame as clients send it, with one mask for all.
  static func frame(_ first: UInt8, _ payload: [UInt8]) -> [UInt8] {
    let mask: [UInt8] = [0x12, 0x80, 0xFF, 0x01]
    let length: [UInt8] =
      payload.count < 126
      ? [UInt8(payload.count)] : [126, UInt8(payload.count >> 8), UInt8(payload.count & 255)]
    return [first, 0x80 | length[0]] + length.dropFirst() + mask
      + payload.enumerated().map { $0.element ^ mask[$0.offset & 3] }
  }

  /// Returns all events, and the status code of the fault that ended reading, if any.
  static func read(
    _ pieces: [[UInt8]],
    messageBytesMax: Int = 1000
  ) -> ([WebSocketReader.Event], UInt16?) {
    var reader = WebSocketReader(messageBytesMax: messageBytesMax)
    var events: [WebSocketReader.Event] = []
    do throws(WebSocketFault) {
      for piece in pieces {
        reader.append(piece)
        while let event = try reader.next() { events.append(event) }
      }
    } catch {
      return (events, error.code)
    }
    return (events, nil)
  }

  @Test func piecesDoNotMatter() {
    let text = [UInt8](repeating: 0x61, count: 300)
    let bytes =
      Self.frame(0x81, [0x68, 0x69]) + Self.frame(0x01, text) + Self.frame(0x89, [1])
      + Self.frame(0x8A, []) + Self.frame(0x80, [0x62]) + Self.frame(0x88, [3, 0xE8, 0x62])
    for size in [1, 2, 3, 7, 100, bytes.count] {
      let pieces = stride(from: 0, to: bytes.count, by: size).map {
        Array(bytes[$0..<min($0 + size, bytes.count)])
      }
      let (events, fault) = Self.read(pieces)
      #expect(
        events == [
          .message([0x68, 0x69]), .ping([1]), .message(text + [0x62]), .close([3, 0xE8]),
        ]
      )
      #expect(fault == nil)
    }
  }

  /// Joining a million fragments takes linear time. If each copied those before it, this would take
  /// minutes.
  @Test func messageInVeryManyFragments() {
    let count = 1 << 20
    let middle = Self.frame(0x00, [0x62])
    var bytes = Self.frame(0x01, [0x61])
    for _ in 0..<count { bytes += middle }
    bytes += Self.frame(0x80, [0x63])
    let (events, fault) = Self.read([bytes], messageBytesMax: count + 2)
    #expect(events == [.message([0x61] + [UInt8](repeating: 0x62, count: count) + [0x63])])
    #expect(fault == nil)
  }

  @Test func lengthsAreCheckedBeforeTheirBytesCome() {
    #expect(Self.read([[0x81, 0xFF] + [UInt8](repeating: 0xFF, count: 12)]).1 == 1009)
    let half = Self.frame(0x01, [UInt8](repeating: 0, count: 600))
    #expect(Self.read([half, Self.frame(0x80, [UInt8](repeating: 0, count: 600))]).1 == 1009)
  }

  @Test func closingWithNonsense() {
    for payload: [UInt8] in [[3], [0, 0], [3, 0xED], [0x13, 0x88]] {
      #expect(Self.read([Self.frame(0x88, payload)]).1 == 1002, "\(payload)")
    }
  }

  @Test func garbage() {
    var random = SeededGenerator(seed: 77)
    for _ in 0..<20_000 {
      let bytes = (0..<random.below(40)).map { _ in
        random.chance(40)
          ? random.pick([0x81, 0x01, 0x80, 0x88, 0x89, 0x82, 0xFE, 0xFF, 0])
          : UInt8(random.below(256))
      }
      let whole = Self.read([bytes])
      let single = Self.read(bytes.map { [$0] })
      #expect(whole.0 == single.0 && whole.1 == single.1, "\(bytes)")
    }
  }
}
