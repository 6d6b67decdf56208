import MartletBackupFormat
import MartletBase
import MartletInjection
import MartletRaft
package import MartletReplica
import MartletThreads

/// Hands the content of a backup to the replica. The methods block, and throw `CancellationError` when the replica has
/// stopped or the follower is paused.
package struct ReplicaFeed: Sendable {
  let member: any FollowerHost
  let status: FollowerStatus

  private static let pollInterval: Duration = .microseconds(500)
  private static let stallTimeout = Duration.seconds(30)

  package init(member: any FollowerHost, status: FollowerStatus) {
    self.member = member
    self.status = status
  }

  func append(_ entries: [Entry]) throws {
    _ = try call(.follow(committed: entries) { try status.checkActive() }).get()
  }

  func install(_ snapshot: ReceivedSnapshot) throws {
    _ = try call(.follow(snapshot) { try status.checkActive() }).get()
  }

  /// Pauses the follower, and makes the store's file hold everything that the log does. Returns that state. The follower
  /// continues if this throws.
  package func pauseForPromotion() throws -> StreamPosition {
    status.update { $0.isPaused = true }
    do {
      let position: StreamPosition = try settle()
      if !InjectedBug.promotedUnflushed.isOn { try member.flush() }
      return position
    } catch {
      status.update { $0.isPaused = false }
      throw error
    }
  }

  /// Waits until the whole log is applied, and returns the resulting state.
  @discardableResult
  func settle() throws -> StreamPosition {
    // After a crash, the commit index may be behind the end of the log.
    let last = try call(.follow(committed: []) {}).get()
    var applied = member.applied
    var since = MonotonicTime.now
    while applied < last {
      if status.wakeUps.hasClosed { throw CancellationError() }
      guard since.age < Self.stallTimeout else { throw StandbyError.stalled }
      WorkerThread.sleep(for: Self.pollInterval)
      let latest = member.applied
      guard latest > applied else { continue }
      applied = latest
      since = .now
      status.noteActivity()
    }
    guard let position = try call(.positionUnlessBroken()) else { throw CancellationError() }
    if position.index > .zero { status.update { $0.applied = position } }
    return position
  }

  /// Updates the part of the status that the applied entries determine.
  func notePrimaryState() throws {
    let isSuspect: Bool = try call(.suspectIndex()) > member.baseIndex
    status.update { $0.isSuspect = isSuspect }
  }

  private func call<Response>(_ call: ReplicaCall<Response>) throws -> Response {
    guard let response = member.call(call) else { throw CancellationError() }
    return response
  }
}
