import MartletBase
import MartletConfiguration
import MartletProto
import MartletRepair
import MartletReplica
import MartletThreads
import Testing

/// The raw values that releases have written to disks or sent to peers.
struct StableNamesTests {
  private func expect<Value: RawRepresentable<String>>(_ type: Value.Type, reads names: String...) {
    for name in names { #expect(Value(rawValue: name) != nil, "\(type) has lost \(name)") }
  }

  @Test func namesInStateFiles() {
    expect(CopyMark.self, reads: "copy", "founder", "moved")
    expect(Damage.Cause.self, reads: "store", "log", "identity", "data_key", "lost_entries", "hash")
    expect(RepairRecord.Step.self, reads: "prepare", "wait", "move", "adopt", "receive")
    expect(RepairRecord.Step.self, reads: "displace", "put-back", "restored")
    expect(SetAsideReason.self, reads: "damaged", "outvoted", "diverged", "operator", "unknown")
    expect(Adoption.Stage.self, reads: "prepared", "started", "finishing", "finished")
  }

  @Test func namesInReports() {
    expect(Readiness.self, reads: "ready", "electing", "leaderless", "lagging")
    expect(Readiness.self, reads: "starting", "stopping", "damaged")
    expect(
      ClientCertificateState.self,
      reads: "valid",
      "unused",
      "expiring",
      "locked-out",
      "expired"
    )
    expect(ConnectionFault.Kind.self, reads: "silent", "closed", "tls", "unknown-authority")
    expect(ConnectionFault.Kind.self, reads: "not-tls", "other-cluster", "other")
    expect(Activity.Kind.self, reads: "compaction", "conversion", "defragmentation")
    expect(Activity.Kind.self, reads: "indexing", "scrub")
  }
}
