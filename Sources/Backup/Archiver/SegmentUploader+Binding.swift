import Logging
import MartletBase
import MartletInternalProto
import MartletObjectStore
import MartletProto
import MartletReplica
import MartletThreads

/// See `WriterStanding.mayBeCopy`.
struct UnconfirmedWriter: Error, CustomStringConvertible {
  let description =
    "this member's host name, address or data directory has changed, so it may be a clone"
}

// Binds the history to one target and one writer.
extension SegmentUploader {
  private static let markInterval: Duration = .seconds(1)

  func standing(_ view: UploadView) -> WriterStanding {
    guard let record = view.record, record.history == view.history?.rawValue else {
      return .original
    }
    return WriterStanding(
      of: member.writer(in: view),
      recorded: record.writer,
      seesOriginal: record.writer.map(member.seesDirectory) == true
    )
  }

  /// Returns whether this leader may continue `history`, and closes it at a former target. Throws while that is undecided.
  func claim(_ history: HistoryID, _ view: UploadView) throws -> Bool {
    switch standing(view) {
    case .original: break
    case .mayBeCopy:
      // An original would write to the recorded URL.
      guard view.record?.binds(history, to: target.store.url) == true else { fallthrough }
      guard member.status.leaderSince.age >= WriterStanding.watchTime else {
        throw UnconfirmedWriter()
      }
    case .copy:
      hasDiverged = true
      member.logger.warning(
        "the data directory was copied or moved from another place; beginning a new history",
        metadata: ["original": "\(view.record?.writer?.site ?? "")"]
      )
      return false
    }
    if closedTerm != view.position.term,
      HistoryCloser(member).closeIfLeft(view, using: target.store.url)
    {
      closedTerm = view.position.term
    }
    return true
  }

  /// The leader's own record, or else the committed one; nil if it concerns another history or URL.
  func binding(_ history: HistoryID, _ view: UploadView) -> Martletpb.BackupRecord? {
    let own = progress.current.ledger.flatMap { $0.term == view.position.term ? $0.record : nil }
    return [own, view.record].compactMap(\.self).first { $0.binds(history, to: target.store.url) }
  }

  /// Throws unless the target has the recorded mark. Unless `isUrgent`, a recent success suffices.
  func checkMark(_ history: HistoryID, _ view: UploadView, isUrgent: Bool) throws {
    guard isUrgent || .now >= nextMarkCheck,
      let mark = TargetMark(binding(history, view)?.targetMark)
    else { return }
    nextMarkCheck = .now
    try mark.require(in: target.store)
    nextMarkCheck = .after(Self.markInterval)
  }

  /// A directory that was written without a mark is recognized by the folder of the history.
  func checkUnmarkedDirectory(_ history: HistoryID, _ view: UploadView) throws {
    guard target.location.directory != nil, let record = binding(history, view),
      record.targetMark == 0, record.verified != nil
    else { return }
    try target.store.prepare()
    guard try target.store.folders().contains("\(history)") else {
      throw WrongTarget.lacks("the folder \(history)", url: target.store.url)
    }
  }

  /// Marks a directory that has no mark yet, and keeps the ledger's binding current.
  func bind(_ history: HistoryID, _ view: UploadView) throws {
    guard let record = binding(history, view) else { return }
    var mark: UInt64 = record.targetMark
    if mark == 0, target.location.directory != nil {
      try checkUnmarkedDirectory(history, view)
      mark = try TargetMark(creatingIn: target.store).number
    }
    let writer: Martletpb.BackupWriter? = member.writer(in: view)
    guard mark != record.targetMark || writer != record.writer else { return }
    progress.update { $0.ledger?.bind(targetMark: mark, writer: writer) }
    progress.ledgerChanges.post(())
  }
}
