import MartletAuth
import MartletBase
import MartletInternalProto
import MartletLease
import MartletLog
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage
import Testing

/// The metadata that is stored with the key-value data, and its encoding in raftpb's messages.
struct MetadataTests {
  static let mixed = ConfState(voters: [MemberID(1), MemberID(2)], learners: [MemberID(.max)])

  @Test(arguments: [ConfState(), ConfState(voters: [MemberID(5)]), mixed])
  func confStatesRoundTrip(_ state: ConfState) throws {
    let bytes = Raftpb.ConfState(state).encoded()
    #expect(ConfState(try Raftpb.ConfState(decoding: bytes)) == state)
  }

  @Test func confStateFieldsAreThoseOfRaftpb() {
    #expect(Raftpb.ConfState(Self.mixed) == Raftpb.ConfState(voters: [1, 2], learners: [.max]))
  }

  @Test(arguments: [
    ConfChange(.removeNode, MemberID(3)),
    ConfChange(.addLearner, MemberID(4), context: SharedBytes([0, 1, 255])),
    ConfChange(.addVoter, MemberID(.max)),
  ])
  func confChangesRoundTrip(_ change: ConfChange) throws {
    let bytes = Raftpb.ConfChangeV2(change).encoded()
    #expect(ConfChange(try Raftpb.ConfChangeV2(decoding: bytes)) == change)
  }

  @Test(arguments: [Int32(-1), 4, 256, .max])
  func unknownKindsOfChangesGiveNone(_ number: Int32) {
    let known = Raftpb.ConfChangeV2(ConfChange(.addVoter, MemberID(1)))
    var message = known
    message.changes[0].type = Raftpb.ConfChangeType(rawValue: number)
    #expect(ConfChange(message) == nil)
    message = known
    message.transition = Raftpb.ConfChangeTransition(rawValue: number)
    #expect(ConfChange(message) == nil)
  }

  @Test func onlySingleChangesAreRead() {
    var message = Raftpb.ConfChangeV2(ConfChange(.addVoter, MemberID(1)))
    message.changes.append(message.changes[0])
    #expect(ConfChange(message) == nil)
    message.changes = []
    #expect(ConfChange(message) == nil)
  }

  @Test func storedMetadataRoundTrips() throws {
    var members = try DirectMember.founding()
    try members.setAttributes(DirectMember.id, name: "m", clientURLs: ["http://h:1"])
    try members.add(Member(id: MemberID(99), peerURLs: ["http://x:1"], isLearner: true))
    try members.remove(MemberID(99))
    var metadata = StoredMetadata(founding: members)
    metadata.applied.index = LogIndex(1 << 40)
    metadata.applied.term = Term(.max)
    metadata.applied.confState = Self.mixed
    let stored = Dictionary(
      uniqueKeysWithValues: metadata.encoded().map { ($0.key, $0.value ?? []) }
    )
    #expect(Set(stored.keys) == [StoredMetadata.appliedKey, StoredMetadata.membersKey])
    let read = try #require(try StoredMetadata { stored[$0] })
    #expect(read.members == members)
    #expect(read.applied.index == LogIndex(1 << 40))
    #expect(read.applied.term == Term(.max))
    #expect(read.applied.confState == Self.mixed)
  }

  @Test func aFoundingMemberVotesAndHasAppliedNothing() throws {
    let metadata = StoredMetadata(founding: try DirectMember.founding())
    #expect(metadata.applied.index == .zero)
    #expect(metadata.applied.term == .zero)
    #expect(metadata.applied.confState == ConfState(voters: [DirectMember.id]))
  }

  /// What other threads see of the tables, and what a restart reads, is what the log has made of them.
  @Test func tablesAreShownAndStored() throws {
    let disk = MemoryDisk()
    let member = try DirectMember(disk: disk)
    var shown: ReplicatedTables?
    member.machine.tablesChanged = { shown = $0 }
    member.lead()
    #expect(shown?.members == member.machine.members)
    let job = DowngradeJob(targetVersion: "3.5.0")
    member.propose(.alarm, AlarmTests.alarm(.activate, .nospace), .none)
    member.propose(.authRoleAdd, Etcdserverpb.AuthRoleAddRequest(name: "r").encoded(), .none)
    member.propose(.downgradeInfoSet, DowngradeJob.encoded(job), .none)
    member.run()
    let flush = try #require(member.machine.seal())
    try flush.job.run()
    let stored = try ReplicatedTables(
      reading: MemoryStorage(disk: disk),
      members: member.machine.members,
      leases: LeaseRegistry()
    )
    for tables in [try #require(shown), stored] {
      #expect(tables.alarms == member.machine.alarms && tables.alarms.hasNoSpace)
      #expect(tables.auth == member.machine.auth && tables.auth.roles.count == 1)
      #expect(tables.downgrade == job)
    }
    #expect(stored.hash == member.machine.tables.hash && stored.hash != 0)
  }

  @Test func nothingStoredIsNil() throws {
    #expect(try StoredMetadata { _ in nil } == nil)
    let members = try DirectMember.founding().encoded()
    #expect(try StoredMetadata { $0 == StoredMetadata.membersKey ? members : nil } == nil)
  }

  @Test func damagedMetadataThrows() throws {
    let members = try DirectMember.founding().encoded()
    #expect(throws: DecodeError.self) {
      _ = try StoredMetadata { $0 == StoredMetadata.membersKey ? members : [0x12, 0x7f] }
    }
    #expect(throws: MemberTableDecodeError.self) {
      _ = try StoredMetadata { $0 == StoredMetadata.membersKey ? [0xff] : [] }
    }
    #expect(throws: CancellationError.self) {
      _ = try StoredMetadata { _ in throw CancellationError() }
    }
  }

  @Test func theLogsMarkHoldsTheConfState() throws {
    var mark = StoredMetadata(founding: try DirectMember.founding()).applied
    mark.index = LogIndex(8)
    mark.term = Term(3)
    mark.confState = Self.mixed
    let snapshot = mark.snapshotMark
    #expect(snapshot.index == LogIndex(8))
    #expect(snapshot.term == Term(3))
    #expect(!snapshot.replacesLog)
    #expect(ConfState(try Raftpb.ConfState(decoding: snapshot.confState.array)) == Self.mixed)
  }
}
