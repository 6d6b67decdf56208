import MartletBase
import MartletFiles
import MartletInternalProto
import MartletJSON
import MartletLog
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft

/// A file `TERM-INDEX.snap` of etcd: the old store of the v2 API as of an entry. Up to release 3.5, etcd has its
/// list of members from there.
///
/// The file is a `snappb.Snapshot`: 1 checksum, 2 a `raftpb.Snapshot`, whose data is JSON: a tree of nodes.
struct EtcdSnapshotFile {
  let index: LogIndex
  let term: Term
  let confState: ConfState
  private(set) var members: [Member] = []
  private(set) var removedIDs: [MemberID] = []
  /// Whether the v2 API has been used.
  private(set) var hasV2Keys = false
  /// The whole v2 store.
  private(set) var v2Store: JSONObject?

  private static let suffix = ".snap"

  /// The newest intact file of `directory` with an index up to `last`; nil when there is none.
  static func newest(
    in directory: String,
    notAbove last: LogIndex
  ) throws(MigrationError) -> EtcdSnapshotFile? {
    guard Files.isTaken(directory) else { return nil }
    let names = try MigrationError.wrapping(Files.list(directory)).compactMap { name in
      EtcdLog.numbers(in: name, suffix: suffix).map { (name, term: $0.0, index: $0.1) }
    }
    for (name, _, index) in names.sorted(by: { ($0.index, $0.term) > ($1.index, $1.term) })
    where LogIndex(index) <= last {
      if let found = try EtcdSnapshotFile(path: "\(directory)/\(name)") { return found }
    }
    return nil
  }

  /// Stands in for the file, which etcd 3.8 no longer writes. From 3.6 on, the database has the members.
  init(database content: EtcdContent, term: Term) {
    index = LogIndex(content.consistentIndex)
    self.term = term
    members = content.members
    removedIDs = Array(content.removedIDs)
    let ids: [MemberID] = content.members.map(\.id).sorted()
    // A restore leaves the old cluster's configuration in the database.
    let stored: ConfState? = content.confState.flatMap {
      ($0.voters + $0.learners).sorted() == ids ? $0 : nil
    }
    let learners: [MemberID] =
      stored?.learners ?? content.members.filter(\.isLearner).map(\.id).sorted()
    confState = ConfState(voters: ids.filter { !learners.contains($0) }, learners: learners)
  }

  /// Returns nil when the file is damaged.
  private init?(path: String) throws(MigrationError) {
    let file = try FileWindow(path: path)
    guard let bytes = try file.bytes(0, count: file.size),
      let snapshot = Self.snapshot(bytes), let mark = snapshot.metadata
    else { return nil }
    index = LogIndex(mark.index)
    term = Term(mark.term)
    confState = ConfState(
      voters: (mark.confState?.voters ?? []).sorted().map { MemberID($0) },
      learners: (mark.confState?.learners ?? []).sorted().map { MemberID($0) }
    )
    do throws(JSONMismatch) {
      try read(JSONObject(snapshot.data))
    } catch {
      return nil
    }
  }

  private static func snapshot(_ bytes: UnsafeRawBufferPointer) -> Raftpb.Snapshot? {
    var checksum: UInt64 = 0
    var data = UnsafeRawBufferPointer(start: nil, count: 0)
    var scanner = WireScanner(bytes)
    while let field = try? scanner.next() {
      switch (field.number, field.value) {
      case (1, .varint(let number)): checksum = number
      case (2, .content(let content)): data = content
      default: break
      }
    }
    guard !data.isEmpty, UInt64(Checksum.add(data, to: 0)) == checksum else { return nil }
    return try? Raftpb.Snapshot(decoding: data)
  }

  private mutating func read(_ store: JSONObject) throws(JSONMismatch) {
    guard let root = try store.object("Root") else { throw JSONMismatch() }
    let system = try Self.child("0", of: root)
    for (name, node) in try Self.children(of: Self.child("members", of: system)) {
      guard let id = UInt64(name, radix: 16), id != 0,
        let raft = try Self.child("raftAttributes", of: node)?.text("Value")
      else { throw JSONMismatch() }
      let own = try Self.child("attributes", of: node)?.text("Value") ?? "{}"
      let raftAttributes = try JSONDocument.decode(EtcdMember.Fields.self, from: raft.utf8)
      let attributes = try JSONDocument.decode(EtcdMember.Fields.self, from: own.utf8)
      members.append(
        Member(
          id: MemberID(id),
          name: attributes.name ?? "",
          peerURLs: raftAttributes.peerURLs ?? [],
          clientURLs: attributes.clientURLs ?? [],
          isLearner: raftAttributes.isLearner ?? false
        )
      )
    }
    for (name, _) in try Self.children(of: Self.child("removed_members", of: system)) {
      guard let id = UInt64(name, radix: 16), id != 0 else { throw JSONMismatch() }
      removedIDs.append(MemberID(id))
    }
    hasV2Keys = try !Self.children(of: Self.child("1", of: root)).isEmpty
    if try Self.child("2", of: root) != nil { hasV2Keys = true }
    v2Store = store
  }

  private static func children(
    of node: JSONObject?
  ) throws(JSONMismatch) -> [(String, JSONObject)] {
    guard let children = try node?.object("Children") else { return [] }
    return try children.objects()
  }

  private static func child(
    _ name: String,
    of node: JSONObject?
  ) throws(JSONMismatch) -> JSONObject? {
    try node?.object("Children")?.object(name)
  }
}
