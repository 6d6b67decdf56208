import MartletBase
import MartletHTTP2
import NIOCore

/// A server's session; the test plays the client, byte by byte.
final class RawServer {
  let session: HTTP2Session
  let side = Recorder()
  var now = NIODeadline.uptimeNanoseconds(1_000_000_000)

  init(_ configuration: HTTP2Configuration = .default, isStarted: Bool = true) {
    session = HTTP2Session(role: .server, configuration: configuration, delegate: side, now: now)
    side.session = session
    guard isStarted else { return }
    send(Raw.start + Raw.frame(Raw.settings, flags: Raw.ack))
    _ = session.drain(now: now)
  }

  /// One turn of reading.
  func send(_ bytes: [UInt8]) {
    session.receivePieces(bytes, pieceBytes: 64 << 10, now: now)
  }

  /// The frames that the server has to send.
  func frames() -> [Raw.Frame] { Raw.parse(session.drain(now: now)) }

  /// Sends `bytes` again and again until the server closes the connection or `timesMax` is reached,
  /// and reads the answers in between. Returns how often it has sent them.
  func flood(timesMax: Int, readsAnswers: Bool = true, _ bytes: (Int) -> [UInt8]) -> Int {
    for time in 0..<timesMax {
      send(bytes(time))
      if session.closeReason != nil { return time + 1 }
      if readsAnswers { _ = session.drain(now: now) }
    }
    return timesMax
  }

  /// Answers each request at once.
  func answer() {
    side.onEnd = { [unowned self] stream in
      session.respond(stream, headers: Blocks.response, trailers: Blocks.trailers) {
        $0.append(byte: 7)
      }
    }
  }
}
