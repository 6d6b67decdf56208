import Logging
import MartletBackupFormat
import MartletBase
import MartletInternalProto
import MartletObjectStore
import MartletProto
import MartletReplica
package import MartletThreads

/// Writes a `ClosingEntry` to the target that the cluster has left, so that its readers learn of that at once. If this fails,
/// a standby still misses the heartbeat.
package struct HistoryCloser: Sendable {
  private static let interval: Duration = .milliseconds(250)

  private let member: any ArchiveHost

  package init(_ member: any ArchiveHost) {
    self.member = member
  }

  /// For a member that has no backup under the settings of that version. Returns when the cluster has recorded the end of
  /// its backup, or `wakeups` is closed.
  package func run(settingsVersion: UInt64, _ wakeups: Mailbox<Void>) {
    var closedTerm: Term?
    repeat {
      guard let view = try? member.call(.uploadView()), view.settingsVersion == settingsVersion,
        var record = view.record, let history = view.history, record.binds(history, to: record.url)
      else { return }
      guard closedTerm == view.position.term || closeIfLeft(view, using: nil) else { continue }
      closedTerm = view.position.term
      record.term = view.position.term.rawValue
      record.isClosed = true
      if view.isLeader { member.propose(.recordBackup, record) }
    } while wakeups.sleep(nanoseconds: Self.interval.wholeNanoseconds)
  }

  /// Returns whether a closing entry is due. A thread of its own writes it, because the former target may hang.
  func closeIfLeft(_ view: UploadView, using url: String?) -> Bool {
    guard view.isLeader, let record = view.record,
      let history = view.history,
      record.needsClosing(history, using: url, by: member.writer(in: view))
    else { return false }
    let entry = ClosingEntry(of: history, at: view.position.index)
    let thread: WorkerThread? = try? WorkerThread(name: "martlet-close") { [member] in
      var metadata: Logger.Metadata = ["url": "\(record.url)/\(history)"]
      do {
        let store: any ObjectStore = try member.openTarget(at: record.url)
        try TargetMark(record.targetMark)?.require(in: store)
        guard try store.folders().contains("\(history)") else { return }
        try store.create(entry.name, text: "The cluster has stopped backing up to this URL.\n")
        member.logger.notice("closed the former backup", metadata: metadata)
      } catch {
        metadata["cause"] = "\(error)"
        member.logger.warning("cannot close the former backup", metadata: metadata)
      }
    }
    thread?.detach()
    if thread == nil {
      member.logger.warning(
        "cannot close the former backup",
        metadata: ["cause": "no thread can be started"]
      )
    }
    return true
  }
}
