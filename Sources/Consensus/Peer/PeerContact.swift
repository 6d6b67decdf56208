package import MartletBase
import MartletInternalProto
import MartletProto
import MartletReplica

/// What this member knows about its connection to a peer.
package struct PeerContact: Sendable {
  /// Since when the stream of heartbeats has been closed, in nanoseconds of CLOCK_MONOTONIC; nil while it is open.
  /// Before the first connection, it is the time at which the peer became known.
  package internal(set) var disconnectedSince: UInt64?
  /// Whether there has been a connection since this member started.
  package internal(set) var wasEverConnected = false
  /// Why the stream was lost or the last attempt has failed; nil while it is open. May contain text from the peer.
  package internal(set) var failure: ConnectionFault?
  /// Why the last check of a new TLS connection has failed, although the stream is open.
  package internal(set) var handshakeFailure: ConnectionFault?
  /// The peer's Martlet version according to its latest greeting. Nil before the first greeting, or if that names none.
  package private(set) var release: String?
  /// The `PeerConfiguration.instance` of the last process that was connected; 0 if it is unknown.
  package private(set) var instance: UInt64 = 0
  /// When the last few new processes were first connected.
  private var starts: [UInt64] = []
  /// Why the process of the latest greeting is refused; nil if it is not.
  private var refusal: (instance: UInt64, reason: String)?

  private static let startsMax: Int = 20
  private static let startsPeriodNanoseconds: UInt64 = 600_000_000_000

  /// Separates the etcd version in a greeting from Martlet's, which is build metadata in terms of semantic versioning.
  private static let releaseMarker = "+martlet."
  private static let releaseCharactersMax = 32

  /// This member's `PeerGreeting.serverVersion`.
  static func greetingVersion(_ serverVersion: String) -> String {
    serverVersion + releaseMarker + Release.martlet
  }

  init(disconnectedSince: UInt64) {
    self.disconnectedSince = disconnectedSince
  }

  /// How often the peer has come back as a new process within the last ten minutes.
  package var recentStarts: Int {
    starts.count { $0 + Self.startsPeriodNanoseconds > PeerTransport.now }
  }

  mutating func noteConnection(to new: UInt64) {
    if instance != 0, new != instance {
      starts = starts.suffix(Self.startsMax - 1) + [PeerTransport.now]
    }
    instance = new
    handshakeFailure = nil
  }

  /// Notes the peer's release, and returns why a member whose cluster is at `level` refuses it; nil if it does not.
  mutating func judge(_ greeting: Martletpb.PeerGreeting, at level: FeatureLevel) -> String? {
    let metadata = greeting.serverVersion.drop { $0 != "+" }
    release =
      metadata.hasPrefix(Self.releaseMarker)
      ? String(metadata.dropFirst(Self.releaseMarker.count).prefix(Self.releaseCharactersMax)) : nil
    let offer = FeatureLevel(greeting.offeredLevel)
    refusal = UpgradePath.objection(toRelease: release, offering: offer, at: level)
      .map { (greeting.instance, $0) }
    return refusal?.reason
  }

  /// Calls name neither a release nor an offer, so the verdict on a process's greeting applies to its calls.
  func objection(toCaller instance: UInt64) -> String? {
    refusal?.instance == instance ? refusal?.reason : nil
  }
}
