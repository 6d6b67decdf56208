import MartletBase
import MartletInternalProto
import MartletLog
import MartletMembership
import MartletProto
import MartletReplica
import MartletSimulatedDisks
import Testing

@testable import MartletEtcdFiles

/// What becomes of each request in etcd's log.
struct TranslationTests {
  private var translation = EtcdTranslation()

  init() {
    translation.leaseSecondsMin = 2
    translation.passwordCost = 4
  }

  /// The data of the entry that a request of etcd's becomes.
  private func translated(_ data: [UInt8], type: UInt64 = 0) throws -> (kind: UInt8, data: [UInt8])
  {
    let batch = LogBatch()
    try data.withUnsafeBytes { bytes in
      let entry = EtcdEntry(index: LogIndex(9), term: Term(3), type: type, data: bytes)
      try translation.append(entry, to: batch)
    }
    #expect(batch.firstIndex == LogIndex(9))
    let files = SimulatedFileSystem(seed: 1)
    let owner = LogFixture.owner
    let mark = SnapshotMark(index: LogIndex(8), term: Term(3), confState: SharedBytes())
    let sizes = LogConfiguration(segmentBytesMax: 8 << 10, firstSegmentBytes: 8 << 10)
    let (log, _) = try SegmentedLog.open(
      directory: "log",
      files: files,
      configuration: sizes,
      metadata: owner
    )
    let before = LogBatch()
    before.append(snapshot: mark)
    try log.append(before)
    try log.append(batch)
    try log.sync()
    var found: (UInt8, [UInt8])?
    try LogDump.forEachRecord(directory: "log", files: files) { dumped in
      if case .entry(let entry) = dumped.record { found = (entry.kind, entry.data.array) }
    }
    return try #require(found)
  }

  private func request(
    _ message: Etcdserverpb.InternalRaftRequest
  ) throws
    -> Etcdserverpb.InternalRaftRequest?
  {
    let found = try translated(message.encoded())
    #expect(found.kind == EntryKind.normal)
    return found.data.isEmpty ? nil : try Etcdserverpb.InternalRaftRequest(decoding: found.data)
  }

  private let header = Etcdserverpb.RequestHeader(id: 77, username: "ann", authRevision: 12)

  @Test func changesOfKeysAreNotCheckedAgain() throws {
    let put = Etcdserverpb.PutRequest(key: [1], value: [2], lease: 3)
    let found = try #require(
      try request(Etcdserverpb.InternalRaftRequest(header: header, put: put))
    )
    #expect(found.put == put)
    #expect(found.header?.username == "" && found.id == .max)
  }

  @Test func whatEtcdAppliesWithoutAQuestionHasNoUser() throws {
    let grant = Etcdserverpb.LeaseGrantRequest(ttl: 1, id: 5)
    let found = try #require(
      try request(Etcdserverpb.InternalRaftRequest(header: header, leaseGrant: grant))
    )
    #expect(found.leaseGrant == Etcdserverpb.LeaseGrantRequest(ttl: 2, id: 5))
    #expect(found.header?.username == "" && found.id == .max)
    let compaction = Etcdserverpb.CompactionRequest(revision: 4)
    #expect(
      try request(Etcdserverpb.InternalRaftRequest(header: header, compaction: compaction))?.id
        == .max
    )
  }

  @Test func passwordsAreHashedTheSameWayEverywhere() throws {
    let add = Etcdserverpb.AuthUserAddRequest(name: "bob", password: "secret")
    let message = Etcdserverpb.InternalRaftRequest(header: header, authUserAdd: add)
    let found = try #require(try request(message)?.authUserAdd)
    #expect(found.password.isEmpty && found.name == "bob")
    #expect(PasswordField.hash(in: found.hashedPassword).starts(with: Array("$2a$04$".utf8)))
    #expect(try request(message)?.authUserAdd == found)
    let hashed = Etcdserverpb.AuthUserAddRequest(name: "bob", hashedPassword: "aGFzaA==")
    #expect(
      try request(Etcdserverpb.InternalRaftRequest(authUserAdd: hashed))?.authUserAdd == hashed
    )
  }

  @Test func logInsAndVersionsMeanNothing() throws {
    let logIn = Etcdserverpb.InternalAuthenticateRequest(name: "ann", simpleToken: "x")
    #expect(try request(Etcdserverpb.InternalRaftRequest(authenticate: logIn)) == nil)
    let version = Membershippb.ClusterVersionSetRequest(ver: "3.5.0")
    #expect(try request(Etcdserverpb.InternalRaftRequest(clusterVersionSet: version)) == nil)
    #expect(try translated([]).data.isEmpty)
  }

  /// A request of the v2 API, alone or in an `InternalRaftRequest`.
  private func v2Request(_ path: String, _ value: String, isBare: Bool) -> [UInt8] {
    let request = LogFixture.message { writer in
      writer.append(field: 1, varint: UInt64(55))
      for (field, text) in [(2, "PUT"), (3, path), (4, value)] {
        Array(text.utf8).withUnsafeBytes { writer.append(field: field, content: $0) }
      }
    }
    guard !isBare else { return request }
    return LogFixture.message { writer in
      request.withUnsafeBytes { writer.append(field: 2, content: $0) }
    }
  }

  @Test(arguments: [true, false]) func oldRequests(isBare: Bool) throws {
    let attributes = #"{"name":"m1","clientURLs":["http://h:1"]}"#
    let found = try translated(
      v2Request("/0/members/8e9e05c52164694d/attributes", attributes, isBare: isBare)
    )
    let request = try Etcdserverpb.InternalRaftRequest(decoding: found.data)
    let set = try #require(request.clusterMemberAttrSet)
    #expect(set.memberID == 0x8e9e_05c5_2164_694d && set.memberAttributes?.name == "m1")
    #expect(set.memberAttributes?.clientURLs == ["http://h:1"])
    for path in ["/0/version", "/1/message"] {
      #expect(try translated(v2Request(path, "3.5.0", isBare: isBare)).data.isEmpty)
    }
  }

  // MARK: Changes of members

  private func change(
    _ type: Int32,
    _ id: UInt64,
    _ context: String
  ) throws -> MembershipChange? {
    let message = Raftpb.ConfChange(
      type: Raftpb.ConfChangeType(rawValue: type),
      nodeID: id,
      context: Array(context.utf8),
      id: 1
    )
    let found = try translated(message.encoded(), type: 1)
    #expect(found.kind == EntryKind.configuration)
    let change = try Raftpb.ConfChangeV2(decoding: found.data)
    #expect(change.changes.first?.nodeID == id)
    return change.context.withUnsafeBytes { MembershipChange($0) }
  }

  @Test func changesOfMembers() throws {
    let member = #""id":6,"peerURLs":["http://h:2"]"#
    let urls = ["http://h:2"]
    #expect(
      try change(0, 6, "{\(member)}")
        == MembershipChange(.add(peerURLs: urls, isLearner: false), MemberID(6))
    )
    #expect(
      try change(3, 6, #"{\#(member),"isLearner":true}"#)
        == MembershipChange(.add(peerURLs: urls, isLearner: true), MemberID(6))
    )
    #expect(
      try change(0, 6, #"{"id":6,"peerURLs":null,"isPromote":true}"#)
        == MembershipChange(.promote, MemberID(6))
    )
    #expect(try change(1, 6, "") == MembershipChange(.remove, MemberID(6)))
    #expect(
      try change(2, 6, "{\(member)}") == MembershipChange(.update(peerURLs: urls), MemberID(6))
    )
    #expect(throws: DecodeError.self) { try change(0, 6, "no member") }
  }
}
