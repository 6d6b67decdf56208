import MartletBase
import MartletMVCC
import MartletRaft
import MartletReplica
import MartletStorage

extension SimulatedHost: StoreHashes {
  private static let stepNanoseconds: UInt64 = 500_000_000

  var currentRevision: Revision { member.store.currentRevision }

  func reply(
    of id: MemberID,
    at revision: Revision,
    timeoutNanoseconds: UInt64
  ) async -> StoreComparison.Reply {
    guard id != memberID else { return member.hashReply(at: revision) }
    // A lost call stands for a broken connection, which ends long before the timeout.
    let deadline: UInt64 = now + EntryComparison.timeoutNanoseconds
    let reply: StoreComparison.Reply? = await call(id) {
      now >= deadline
    } handle: { peer, respond in
      respond(peer.hashReply(at: revision))
    }
    return reply ?? .silent("no response")
  }

  /// Compares the stores whenever the arbiter asks for it, and in some runs every two seconds while this member leads.
  func compareStores() async {
    for step in 1... {
      guard await pause(nanoseconds: Self.stepNanoseconds) else { return }
      let isDue: Bool =
        simulation.mismatches.comparesStores && step.isMultiple(of: 4)
        && replicaStatus.role == .leader
      guard isDue || member.arbiter.isStorePollDue(now: now) else { continue }
      judge(await StoreComparison(self, hashes: self).poll())
    }
  }
}

extension SimulatedMember {
  fileprivate func hashReply(at revision: Revision) -> StoreComparison.Reply {
    guard !machine.status.isCorrupt || machine.status.condition == .accused else {
      return .silent("it withholds its data")
    }
    if simulation.isFaulty, simulation.random.oneIn(10) { return .busy("it computes another hash") }
    do throws(StoreError) {
      let own: RevisionHash = try store.hashKV(revision: revision, reader: reader)
      let hash: UInt32 = node.variant.storeHash(insteadOf: own.hash)
      simulation.mismatches.storeHashes[UInt64(hash)] = node.variant
      return .hash(hash, through: own.hashRevision, compacted: own.compactRevision)
    } catch {
      return store.damage.error == nil ? .elsewhere("\(error)") : .unreadable
    }
  }
}
