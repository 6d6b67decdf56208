package import NIOCore

/// Decides whether data for a peer is worth compressing. It is if the peer is distant, or if the link to it has been
/// found to be slow. On one machine or a fast LAN, compression would only take processor time from the requests.
package struct CompressionPolicy: Sendable {
  package struct Thresholds: Sendable {
    /// A peer whose shortest round trip is at least this long is distant: in another zone or region.
    package var distantRoundTrip = TimeAmount.microseconds(500)
    /// A link that is backed up while it carries less than this is slow. One core compresses several times as much.
    package var slowBytesPerSecond = 50_000_000

    package init() {}
  }

  /// The shortest round trip of the connection; zero if it is not known.
  package var roundTrip = TimeAmount.zero
  private let thresholds: Thresholds
  private var slowUntil = NIODeadline.distantPast
  /// The current observation: when it began, how much was sent since, and for how long the sender had to wait.
  private var start = NIODeadline.distantPast
  private var sentBytes = 0
  private var waited = TimeAmount.zero
  private var waitingSince: NIODeadline?

  /// The shortest observation from which a conclusion is drawn.
  private static let observation = TimeAmount.milliseconds(200)
  /// How long a link counts as slow. Compression may end the backlog, so its absence says nothing until then.
  private static let slowPeriod = TimeAmount.seconds(60)

  package init(_ thresholds: Thresholds) {
    self.thresholds = thresholds
  }

  package func compresses(at now: NIODeadline) -> Bool {
    roundTrip >= thresholds.distantRoundTrip || now < slowUntil
  }

  /// Notes that the link accepts no more data for now.
  package mutating func noteBacklog(at now: NIODeadline) {
    waitingSince = waitingSince ?? now
  }

  /// Notes that the link accepts data again.
  package mutating func noteWritable(at now: NIODeadline) {
    if let since = waitingSince.take() { waited += now - since }
  }

  package mutating func noteSent(bytes: Int, at now: NIODeadline) {
    noteWritable(at: now)
    if now >= start + Self.observation {
      let elapsed = Double(now.uptimeNanoseconds - start.uptimeNanoseconds)
      let isBackedUp = Double(waited.nanoseconds) >= elapsed / 2
      if isBackedUp, Double(sentBytes) / elapsed * 1e9 < Double(thresholds.slowBytesPerSecond) {
        slowUntil = now + Self.slowPeriod
      }
      start = now
      sentBytes = 0
      waited = .zero
    }
    sentBytes += bytes
  }
}
