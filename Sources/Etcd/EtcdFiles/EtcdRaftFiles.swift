package import MartletBase
import MartletInternalProto
import MartletJSON
import MartletLog
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica

/// The write-ahead log and the `.snap` file with which etcd 3.4 to 3.7 continue from a database, as after a snapshot from a
/// leader.
///
/// Unlike etcd's own restore, they keep the index, the term, the member IDs and the learners. etcd makes a client wait until
/// it has applied the index in the client's token, so a log that began again would block all logged-in clients.
package struct EtcdRaftFiles {
  package typealias File = (name: String, bytes: [UInt8])

  package let log: File
  package let snapshot: File

  package init(for content: EtcdContent, memberID: MemberID, clusterID: ClusterID) {
    let index: UInt64 = content.consistentIndex
    let configuration = Raftpb.ConfState(
      voters: content.members.filter { !$0.isLearner }.map(\.id.rawValue).sorted(),
      learners: content.members.filter(\.isLearner).map(\.id.rawValue).sorted()
    )
    typealias Kind = EtcdLogRecord.Kind
    let records: [(kind: UInt64, data: [UInt8])] = [
      (Kind.checksum, []),
      (Kind.metadata, Self.message([memberID.rawValue, clusterID.rawValue])),
      (Kind.snapshot, Self.message([0, 0])),
      (Kind.snapshot, Self.message([index, content.term], configuration.encoded())),
      (Kind.hardState, Raftpb.HardState(term: content.term, commit: index).encoded()),
    ]
    log = (Self.name(0, 0) + ".wal", Self.frames(records))
    let data: [UInt8] = Raftpb.Snapshot(
      data: Self.v2Store(content.members).encoded(),
      metadata: .init(confState: configuration, index: index, term: content.term)
    ).encoded()
    let checksum: UInt32 = data.withUnsafeBytes { Checksum.add($0, to: 0) }
    snapshot = (Self.name(content.term, index) + ".snap", Self.message([UInt64(checksum)], data))
  }

  private static func name(_ numbers: UInt64...) -> String {
    numbers.map { Hex.encode($0) }.joined(separator: "-")
  }

  /// Each record has the checksum of all data so far. Its frame is its length, whose top byte marks a padding to 8 bytes.
  private static func frames(_ records: [(kind: UInt64, data: [UInt8])]) -> [UInt8] {
    var checksum: UInt32 = 0
    var bytes: [UInt8] = []
    for (kind, data) in records {
      checksum = data.withUnsafeBytes { Checksum.add($0, to: checksum) }
      let record: [UInt8] = message([kind, UInt64(checksum)], data)
      let padding: Int = -record.count & 7
      let mark: UInt64 = padding == 0 ? 0 : UInt64(0x80 | padding) << 56
      bytes += etcdBytes(UInt64(record.count) | mark).reversed()
      bytes += record + [UInt8](repeating: 0, count: padding)
    }
    return bytes
  }

  /// A protobuf message with the numbers as its first fields, and `content` as the next.
  private static func message(_ numbers: [UInt64], _ content: [UInt8] = []) -> [UInt8] {
    var writer = ByteWriter()
    for (field, number) in zip(1..., numbers) { writer.append(field: field, varint: number) }
    content.withUnsafeBytes {
      if !$0.isEmpty { writer.append(field: numbers.count + 1, content: $0) }
    }
    return Array(writer.bytes)
  }

  /// Up to 3.5, etcd reads the member list from its v2 store.
  private static func v2Store(_ members: [Member]) -> JSONValue {
    func node(_ path: String, value: JSONValue? = nil, children: JSONValue? = nil) -> JSONValue {
      [
        "Path": .string(path), "CreatedIndex": .integer(0), "ModifiedIndex": .integer(0),
        "ExpireTime": .string("0001-01-01T00:00:00Z"),
        "Value": .string(String(decoding: value?.encoded() ?? [], as: UTF8.self)),
        "Children": children,
      ]
    }
    let nodes: [JSONValue.Field] = members.map { member in
      let path: String = "/0/members/\(member.id)"
      let raft: JSONValue = [
        "peerURLs": .strings(member.peerURLs), "isLearner": .bool(member.isLearner),
      ]
      let own: JSONValue = [
        "name": .string(member.name), "clientURLs": .strings(member.clientURLs),
      ]
      let attributes: JSONValue = [
        "raftAttributes": node("\(path)/raftAttributes", value: raft),
        "attributes": node("\(path)/attributes", value: own),
      ]
      return ("\(member.id)", node(path, children: attributes))
    }
    let system: JSONValue = node(
      "/0",
      children: ["members": node("/0/members", children: .object(nodes))]
    )
    return [
      "Root": node("/", children: ["0": system, "1": node("/1", children: [:])]),
      "CurrentIndex": .integer(0), "CurrentVersion": .integer(2),
    ]
  }
}

extension SnapshotOrigin {
  /// Reads the data directory of a stopped etcd. `hasEntries` is false until it has had a leader after a return.
  package static func ofEtcd(
    dataDirectory: String,
    logDirectory: String,
    _ report: @escaping ProgressReport
  ) throws -> (origin: SnapshotOrigin, hasEntries: Bool) {
    let state = try EtcdState(
      dataDirectory: dataDirectory,
      logDirectory: logDirectory,
      newClusterPeerURLs: nil,
      report
    )
    let origin = SnapshotOrigin(
      clusterID: state.owner.clusterID,
      memberID: state.owner.memberID,
      term: state.fold.term(at: state.fold.lastIndex) ?? state.applied.term,
      index: state.fold.lastIndex
    )
    return (
      origin,
      state.fold.firstIndex != state.fold.lastIndex || state.content.origin?.index != origin.index
    )
  }
}
