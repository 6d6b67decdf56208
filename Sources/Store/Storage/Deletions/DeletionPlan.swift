import CMartletGuardedLMDB
import MartletBase

/// What one transaction does to delete revisions or to erase hidden ones. It is made in advance, because the pages that a
/// transaction changes must be checked before it begins.
struct DeletionPlan {
  enum Action {
    /// Adds the deleted revisions to the block's list.
    case hide
    /// Erases the deleted and the hidden records with their entries, and removes the list.
    case erase
    /// Does the same, and packs the block's other records, which lie in this range.
    case pack(ClosedRange<ChangeRevision>)
  }

  /// The work on one block of the stored index, or on a file whose deletions cannot be hidden.
  struct Block {
    var list: DeletionList
    /// In ascending order, and not in `list`. Some may not be stored.
    var deleted: [ChangeRevision]
    var action: Action
  }

  /// In ascending order.
  var blocks: [Block] = []
  /// The deleted revisions whose records stay in the file, and the share of these in the summary.
  var retained = DeletionList(bound: .last)
  var retainedShare = RecordShare()
  /// The deleted share of the entries of each block whose list grows, by its bound.
  var deletedShares: [ChangeRevision: Double] = [:]

  /// The keys of the lists that change, in ascending order.
  var listKeys: [KeyRange] { blocks.map { KeyRange(NamedKey.deletionList($0.list.bound)) } }

  /// The keys of the index's blocks that change, in ascending order.
  var indexKeys: [KeyRange] {
    blocks.flatMap { block -> [KeyRange] in
      if case .hide = block.action { return [] }
      let revisions = block.list.bound == .last ? block.deleted : [block.list.bound]
      return revisions.map { KeyRange(indexBlock: $0) }
    }
  }

  /// The keys of the records that change, in ascending order.
  var recordKeys: [KeyRange] {
    blocks.flatMap { block -> [KeyRange] in
      switch block.action {
      case .hide: block.deleted.filter { !retained.contains($0) }.map { KeyRange($0...$0) }
      case .erase: (block.list.revisions + block.deleted).sorted().map { KeyRange($0...$0) }
      case .pack(let range): [KeyRange(range)]
      }
    }
  }
}

/// Makes a `DeletionPlan` from the last commit. No other commit may begin before the plan is carried out.
struct DeletionPlanner {
  private static let fetchedTogether = 512

  private(set) var plan = DeletionPlan()
  private let snapshot: LMDBSnapshot
  private let mayHide: Bool
  private var lists: DeletionLists

  init(_ snapshot: LMDBSnapshot) {
    let environment = snapshot.environment
    let summary = snapshot.environment.committed.summary
    self.snapshot = snapshot
    mayHide = summary.index?.isComplete == true
    lists = DeletionLists(beside: snapshot.records.cursor, environment.codec, summary)
  }

  mutating func delete(_ revisions: ArraySlice<ChangeRevision>) throws(StorageError) {
    var rest = revisions.sorted()[...]
    var scattered: [ChangeRevision] = []
    while let first = rest.first {
      let found = try block(holding: first)
      var block = DeletionPlan.Block(
        list: DeletionList(bound: found?.range.upperBound ?? .last),
        deleted: [],
        action: .erase
      )
      while let revision = rest.first, revision <= block.list.bound {
        rest.removeFirst()
        if revision != block.deleted.last, try !lists.hides(revision) {
          block.deleted.append(revision)
        }
      }
      if let (range, entryCount) = found {
        let list = try lists.first(from: first)
        if list.bound == block.list.bound {
          block.list = list
        } else if list.revisions.first ?? .last <= block.list.bound {
          throw .corrupt(
            path: snapshot.records.cursor.path,
            reason: "a list of deletions belongs to no block"
          )
        }
        if !DeletionPolicy.packsAtOnce(entryCount: entryCount, deleting: block.deleted.count) {
          block.action = .hide
          scattered += block.deleted
          let deletedCount = block.list.revisions.count + block.deleted.count
          plan.deletedShares[range.upperBound] = Double(deletedCount) / Double(entryCount)
        } else if entryCount > 0 {
          block.action = .pack(range)
        }
      }
      plan.blocks.append(block)
    }
    for start in stride(from: 0, to: scattered.count, by: Self.fetchedTogether) {
      retainRecords(of: scattered[start...].prefix(Self.fetchedTogether))
    }
  }

  /// Adds the packing of the blocks that have a list whose bound lies in `bounds`. Calls must ascend.
  mutating func packLists(in bounds: ClosedRange<ChangeRevision>) throws(StorageError) {
    var list = try lists.first(from: bounds.lowerBound)
    while let first = list.revisions.first, bounds.contains(list.bound) {
      // With a damaged index, the block's range is unknown.
      var action = DeletionPlan.Action.erase
      if let (range, _) = try block(holding: list.bound), range.upperBound == list.bound,
        range.contains(first)
      {
        action = .pack(range)
      }
      plan.blocks.append(DeletionPlan.Block(list: list, deleted: [], action: action))
      guard list.bound < bounds.upperBound else { return }
      list = try lists.first(from: list.bound.successor)
    }
  }

  /// Nil if nothing can be hidden from `revision` on. That applies to the last block, which every flush rewrites anyway.
  private func block(
    holding revision: ChangeRevision
  ) throws(StorageError) -> (range: ClosedRange<ChangeRevision>, entryCount: Int)? {
    let cursor = snapshot.records.cursor
    guard mayHide, try NamedKey.indexBlock(revision).withBytes(cursor.seek),
      NamedKey.isIndexBlock(cursor.key), let bound = NamedKey.bound(in: cursor.key), bound != .last
    else { return nil }
    let entryCount = NamedKey.entryCount(ofIndexBlock: cursor.key)
    let hasPrevious = try cursor.move(MDB_PREV) && NamedKey.isIndexBlock(cursor.key)
    guard let first = hasPrevious ? NamedKey.bound(in: cursor.key)?.successor : .first,
      first <= revision, revision <= bound
    else { throw .corrupt(path: cursor.path, reason: "a key is malformed or out of order") }
    return (first...bound, entryCount)
  }

  /// Leaves those records in the file whose erasure would free no page. One with pages of its own is not fetched, and so not verified.
  private mutating func retainRecords(of revisions: ArraySlice<ChangeRevision>) {
    guard let fetched = snapshot.prefetcher.fetch(revisions, includesOverflows: false) else {
      return
    }
    for (entry, freesPages) in zip(fetched.entries, DeletionPolicy.freesPages(fetched.entries)) {
      let record = fetched.record(entry)
      guard !freesPages, plan.retained.revisions.last ?? .first < entry.revision,
        let change = snapshot.records.verify(record, of: entry.revision)
      else { continue }
      plan.retained.revisions.append(entry.revision)
      plan.retainedShare.add(record, of: change)
    }
  }
}
