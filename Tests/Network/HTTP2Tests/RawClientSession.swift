import MartletHTTP2
import NIOCore

/// A client's session; the test plays the server, byte by byte.
final class RawClientSession {
  let session: HTTP2Session
  let side = Recorder()
  var now = NIODeadline.uptimeNanoseconds(1_000_000_000)

  init(_ configuration: HTTP2Configuration = .default) {
    session = HTTP2Session(role: .client, configuration: configuration, delegate: side, now: now)
    side.session = session
  }

  func receive(_ bytes: [UInt8]) {
    _ = session.drain(now: now)
    session.receivePieces(bytes, pieceBytes: 64 << 10, now: now)
  }
}
