import CMartletGuardedLMDB
import MartletBase

/// The deleted revisions of one block of the stored index. They are *hidden*: the block still has their entries, and the file may
/// still have their records, but neither counts. See `FORMAT.md`.
struct DeletionList {
  /// That of the block.
  var bound: ChangeRevision
  /// In ascending order.
  var revisions: [ChangeRevision] = []

  func contains(_ revision: ChangeRevision) -> Bool {
    let place = revisions.partitionPoint { $0 >= revision }
    return place < revisions.count && revisions[place] == revision
  }

  /// Adds revisions that ascend.
  mutating func add(_ added: [ChangeRevision]) {
    var merged: [ChangeRevision] = []
    var rest: ArraySlice<ChangeRevision> = revisions[...]
    merged.reserveCapacity(revisions.count + added.count)
    for revision in added {
      let place = rest.partitionPoint { $0 > revision }
      merged += rest[..<place]
      merged.append(revision)
      rest = rest[place...]
    }
    merged += rest
    revisions = merged
  }

  func encode(into writer: inout ByteWriter) {
    var main: Int64 = 0
    for revision in revisions {
      writer.append(varint: UInt64(revision.main - main))
      writer.append(varint: UInt64(revision.sub))
      main = revision.main
    }
  }
}

extension DeletionList {
  /// Nil if the content is malformed.
  init?(bound: ChangeRevision, decoding content: UnsafeRawBufferPointer) {
    self.init(bound: bound)
    revisions.reserveCapacity(content.count / 2)
    var offset: Int = 0
    var main: Int64 = 0
    while offset < content.count {
      guard let distance = content.varint(at: &offset), let sub = content.varint(at: &offset),
        distance <= .max - main
      else { return nil }
      main += Int64(distance)
      revisions.append(ChangeRevision(main: main, sub: Int64(sub)))
    }
  }
}

/// Reads the deletion lists of one LMDB transaction, without moving the cursor that it is made from. The transaction must be open
/// whenever a method is called.
struct DeletionLists {
  private let origin: LMDBCursor
  private let codec: RecordCodec
  private var decoder: RecordDecoder?
  /// The list that was read last, and the revision from which on it is the first one.
  private var current: (from: ChangeRevision, list: DeletionList)?

  /// `summary` spares a file without lists the search for them.
  init(beside origin: LMDBCursor, _ codec: RecordCodec, _ summary: StoreSummary) {
    self.origin = origin
    self.codec = codec
    if summary.hiddenCount == 0 { current = (.first, DeletionList(bound: .last)) }
  }

  @inline(__always)
  mutating func hides(_ revision: ChangeRevision) throws(StorageError) -> Bool {
    try first(from: revision).contains(revision)
  }

  /// Whether a key belongs to the record of a hidden revision.
  @inline(__always)
  mutating func hides(key: UnsafeRawBufferPointer) throws(StorageError) -> Bool {
    guard let revision = RevisionKey.revision(ofPiece: key) else { return false }
    return try hides(revision)
  }

  /// The first list whose bound is not below `revision`; if there is none, an empty one with the bound `.last`.
  @inline(__always)
  mutating func first(from revision: ChangeRevision) throws(StorageError) -> DeletionList {
    if let current, current.from <= revision, revision <= current.list.bound { return current.list }
    let list = try read(from: revision)
    current = (revision, list)
    return list
  }

  private mutating func read(from revision: ChangeRevision) throws(StorageError) -> DeletionList {
    let cursor = try LMDBCursor(
      mdb_cursor_txn(origin.handle),
      mdb_cursor_dbi(origin.handle),
      path: origin.path
    )
    defer { cursor.close() }
    guard try NamedKey.deletionList(revision).withBytes(cursor.seek),
      NamedKey.isDeletionList(cursor.key)
    else { return DeletionList(bound: .last) }
    var stored = ByteWriter()
    try cursor.appendValue(to: &stored)
    let decoder = decoder ?? RecordDecoder(codec)
    self.decoder = decoder
    guard let bound = NamedKey.bound(in: cursor.key), bound >= revision,
      let content = decoder.decode(named: stored.bytes, key: cursor.key),
      let list = DeletionList(bound: bound, decoding: content)
    else { throw .corrupt(path: origin.path, reason: "a list of deletions has a wrong checksum") }
    return list
  }
}
