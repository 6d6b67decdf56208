import Glibc
import MartletBase
import MartletMember
import MartletRaft
import MartletReplica
import MartletThreads

/// Hands the content of a backup to the replica. The methods block, and throw `CancellationError` when the replica has
/// stopped or the follower is paused.
struct ReplicaFeed: Sendable {
  let member: LocalMember
  let status: FollowerStatus

  private static let pollMicroseconds: UInt32 = 500
  private static let stallTimeout = Duration.seconds(30)

  func append(_ entries: [Entry]) throws {
    _ = try call(.follow(committed: entries) { try status.checkActive() }).get()
  }

  func install(_ snapshot: ReceivedSnapshot) throws {
    _ = try call(.follow(snapshot) { try status.checkActive() }).get()
  }

  /// Waits until the whole log is applied, and returns the resulting state.
  @discardableResult
  func settle() throws -> StreamPosition {
    // After a crash, the commit index may be behind the end of the log.
    let last = try call(.follow(committed: []) {}).get()
    var (applied, since) = (member.status.current.applied, ContinuousClock.now)
    while applied < last {
      if status.wakeUps.hasClosed { throw CancellationError() }
      guard .now < since + Self.stallTimeout else { throw StandbyError.stalled }
      usleep(Self.pollMicroseconds)
      let latest = member.status.current.applied
      guard latest > applied else { continue }
      (applied, since) = (latest, .now)
      status.noteActivity()
    }
    guard let position = try call(.positionUnlessBroken()) else { throw CancellationError() }
    if position.index > .zero { status.update { $0.applied = position } }
    return position
  }

  private func call<Response>(_ call: ReplicaCall<Response>) throws -> Response {
    guard let response = member.replica.callAndWait(call) else { throw CancellationError() }
    return response
  }
}
