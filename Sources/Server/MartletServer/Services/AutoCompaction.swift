import Logging
import MartletBase
import MartletEvents
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica

/// Runs the automatic compactor of `--auto-compaction-mode` and `-retention` against a member.
final class AutoCompaction: Sendable {
  private let task: Task<Void, Never>

  init(_ policy: AutoCompactor.Policy, member: MemberContext) {
    task = Task {
      var compactor = AutoCompactor(
        policy: policy,
        now: MonotonicTime.now.nanoseconds,
        revision: member.store.currentRevision
      )
      while !Task.isCancelled {
        let now = MonotonicTime.now.nanoseconds
        let wait = compactor.nextCheck > now ? compactor.nextCheck - now : 0
        try? await Task.sleep(for: .nanoseconds(Int64(clamping: wait)))
        if Task.isCancelled { return }
        member.status.current.role == .leader ? compactor.resume() : compactor.pause()
        let revision = compactor.tick(
          now: MonotonicTime.now.nanoseconds,
          revision: member.store.currentRevision
        )
        if let revision {
          let succeeded = await Self.compact(revision, policy, member)
          compactor.finished(
            at: revision,
            succeeded: succeeded,
            now: MonotonicTime.now.nanoseconds
          )
        }
      }
    }
  }

  func cancel() {
    task.cancel()
  }

  /// How long to wait until the compaction's log entry is applied.
  private static let patience = Duration.seconds(5)

  /// Proposes the compaction, and returns whether it was applied. If the revision is compacted already, the entry is
  /// refused, which does no harm.
  private static func compact(
    _ revision: Revision,
    _ policy: AutoCompactor.Policy,
    _ member: MemberContext
  ) async -> Bool {
    let start = MonotonicTime.now
    guard
      member.local.proposeOwn(
        .compaction,
        Etcdserverpb.CompactionRequest(revision: revision.rawValue)
      )
    else { return false }
    let isApplied = await member.status.wait(atMost: patience) { [store = member.store] in
      store.compactedRevision >= revision
    }
    guard isApplied else { return false }
    let isPeriodic = if case .periodic = policy { true } else { false }
    member.logger.log(
      isPeriodic ? .compactedByPeriod : .compactedByRevision,
      ["revision": .number(revision), "took": .took(since: start)]
    )
    return true
  }
}
