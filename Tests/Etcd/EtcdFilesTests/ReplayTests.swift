import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage
import Testing

@testable import MartletEtcdFiles

/// The effect of entries that etcd's database lacks.
struct ReplayTests {
  private let role = AuthName("app".utf8)
  private let single = Permission(.read, key: [1])
  private let range = Permission(.write, key: [1], rangeEnd: [2])

  /// Replays a revocation of `range` from a role that has it `copies` times, and returns the resulting state.
  private func revoke(copies: Int, isCommitted: Bool) throws -> (old: AuthState, new: AuthState) {
    var auth = AuthState()
    try auth.addRole(role)
    try auth.grantAsEtcd(single, to: role)
    for _ in 0..<copies { try auth.grantAsEtcd(range, to: role) }
    try #require(auth.role(role)?.permissions.count == copies + 1)

    let files = try LogFixture()
    let base = try LMDBStorage(path: "\(files.directory)/store.mdb")
    defer { base.close() }
    let loaded = EtcdLoading.Loaded(
      mark: LogMark(index: LogIndex(8), term: Term(3), confState: ConfState()),
      state: StoredState(),
      revisionCount: 0,
      auth: auth,
      alarms: AlarmTable()
    )
    let replay = try EtcdReplay(over: base, loaded, release: .older, EtcdTranslation())
    var request = Etcdserverpb.InternalRaftRequest()
    request.authRoleRevokePermission = .init(role: "app", key: range.key, rangeEnd: range.rangeEnd)
    try request.encoded().withUnsafeBytes { data in
      let entry = EtcdEntry(index: LogIndex(9), term: Term(3), type: 0, data: data)
      _ = try replay.apply(entry, isCommitted: isCommitted)
    }
    return (auth, replay.auth)
  }

  @Test(arguments: [(0, true), (1, true), (3, true), (0, false), (1, false)])
  func aRevocationRemovesEveryCopy(_ copies: Int, isCommitted: Bool) throws {
    let (old, new) = try revoke(copies: copies, isCommitted: isCommitted)
    #expect(new.role(role)?.permissions == [single])
    #expect(new.revision == old.revision + (copies == 0 ? 0 : 1))
  }

  /// The cluster would apply it by Martlet's rule, and leave a copy.
  @Test func anUncommittedRevocationOfDuplicatesIsRefused() {
    #expect(throws: EtcdReplay.AmbiguousEntry.self) { try revoke(copies: 2, isCommitted: false) }
  }
}
