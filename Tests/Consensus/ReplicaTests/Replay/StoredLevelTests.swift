import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica
import Testing

/// An entry of a log that was written at a lower feature level has the effect that it had then.
struct StoredLevelTests {
  private static func request(
    _ operation: ReplicatedOperation,
    _ message: some Message
  )
    -> SharedBytes
  {
    var batch = ProposalBatch(epoch: 1)
    message.encoded().withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    return ProposalBatch.requests(in: batch.take())[0]
  }

  /// The tables after a member has replayed a log at `level`, and has then raised the level itself.
  private static func tables(
    after requests: [SharedBytes],
    at level: UInt64
  ) throws
    -> ReplicatedTables
  {
    let log = ([FeatureLevel(level).requirement.entry] + requests).enumerated().map {
      Entry(term: Term(1), index: LogIndex(UInt64($0 + 1)), payload: .normal($1))
    }
    let member = try DirectMember(log: log)
    member.lead()
    #expect(member.machine.tables.featureLevel == .supported)
    return member.machine.tables
  }

  @Test(arguments: UInt64(1)...8)
  func eachEffectBeginsAtItsLevel(level: UInt64) throws {
    let alarm = Etcdserverpb.AlarmRequest(action: .activate, alarm: .corrupt)
    let tables = try Self.tables(
      after: [
        Self.request(.setLimit, Martletpb.SetLimitRequest(limit: .init(name: [1], keys: 1))),
        Self.request(.setSetting, Martletpb.SetSettingRequest(name: "a", value: "b", flagOwner: 3)),
        Self.request(.beginHistory, Etcdserverpb.BeginHistoryRequest(id: 1)),
        Self.request(.alarm, alarm),
      ],
      at: level
    )
    #expect(tables.limits.limits.count == (level >= 6 ? 1 : 0))
    #expect(tables.settings["a"] == (level >= 7 ? "b" : nil))
    #expect(tables.settings.flagOwner(of: "a") == (level >= 8 ? MemberID(3) : .none))
    #expect(tables.backup?.suspectIndex == (level >= 8 ? 5 : nil))
  }
}
