import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica
import MartletTestSupport
import Testing

/// A cluster in which members take several election timeouts to apply one entry.
@Suite(.tags(.threads))
struct LongEntryTests {
  private static let deleteAll = Etcdserverpb.DeleteRangeRequest(key: [0], rangeEnd: [0])

  private let cluster: DirectCluster
  private let leader: DirectCluster.Node

  /// Stores enough keys for a delete to pause, all under lease 1.
  init() throws {
    cluster = try DirectCluster()
    leader = try cluster.elect()
    let grant = Etcdserverpb.LeaseGrantRequest(ttl: 1000, id: 1)
    cluster.propose(.leaseGrant, grant, call: 1, at: leader)
    var txn = Etcdserverpb.TxnRequest()
    txn.success = (0..<Store.stepsPerPause).map {
      let put = Etcdserverpb.PutRequest(key: Array("k\($0)".utf8), lease: 1)
      return Etcdserverpb.RequestOp(request: .requestPut(put))
    }
    cluster.propose(.txn, txn, call: 2, at: leader)
    cluster.settle()
  }

  /// Makes each pause of the `busy` members last for three election timeouts, during which the others run.
  private func slowDown(_ busy: [DirectCluster.Node]) {
    let cluster = cluster
    let others = cluster.nodes.filter { node in !busy.contains { $0 === node } }
    busy[0].machine.whileApplying = { [unowned cluster] in
      for _ in 0..<30 {
        cluster.wires += cluster.nodes.filter { node in !others.contains { $0 === node } }
          .flatMap { $0.machine.takeMessagesDuringApply(withKeepAlives: true) }
        for message in exchange(&cluster.wires, with: []) {
          try? others.first { cluster.id(of: $0) == message.to }?.machine.receive(message)
        }
        for node in others {
          node.machine.tick()
          cluster.turn(node)
          cluster.sync(node)
        }
      }
    }
  }

  @Test(arguments: [true, false])
  func theLeaderStaysInOffice(isLeaderBusy: Bool) {
    let before = cluster.nodes.map(\.machine.status.leaderChanges)
    let term = leader.machine.status.term
    slowDown(isLeaderBusy ? [leader] : cluster.followers)
    cluster.propose(.deleteRange, Self.deleteAll, call: 3, at: leader)
    cluster.settle()
    #expect(cluster.leader === leader && leader.machine.status.term == term)
    #expect(cluster.nodes.map(\.machine.status.leaderChanges) == before)
    #expect(cluster.nodes.allSatisfy { $0.store.currentRevision == Revision(3) })
  }

  @Test func theCommitLeavesBeforeTheLeaderHasAppliedTheEntry() {
    var sent: [RaftMessage] = []
    let machine = leader.machine
    machine.whileApplying = { [unowned machine] in
      sent += machine.takeMessagesDuringApply(withKeepAlives: false)
    }
    cluster.propose(.deleteRange, Self.deleteAll, call: 3, at: leader)
    cluster.settle()
    #expect(sent.count { $0.kind == .app && $0.commit == machine.status.applied } == 2)
  }

  /// None of these entries has deleted a key when it pauses for the first time.
  @Test(arguments: [ReplicatedOperation.leaseRevoke, .setLimit, .txn, .rangeCompaction])
  func workOtherThanDeletingPauses(operation: ReplicatedOperation) {
    let store = leader.store
    let leases = leader.machine.leases
    let key = Array("k".utf8)
    let end = Array("l".utf8)
    // A range compaction visits the keys only if the store has history.
    if operation == .rangeCompaction { cluster.put("k0", call: 4, at: leader) }
    cluster.pass(ticks: 3)
    var deletes: [Int] = []
    leader.machine.whileApplying = { [unowned store] in
      // Event loops take these locks.
      _ = (store.prefixUses(), leases.count)
      deletes.append(store.statistics.deletes)
    }
    switch operation {
    case .leaseRevoke:
      cluster.propose(operation, Etcdserverpb.LeaseRevokeRequest(id: 1), call: 3, at: leader)
    case .setLimit:
      let request = Martletpb.SetLimitRequest(limit: .init(name: key, keys: 1))
      cluster.propose(operation, request, call: 3, at: leader)
    case .txn:
      var txn = Etcdserverpb.TxnRequest()
      txn.success = [.init(request: .requestRange(.init(key: key, rangeEnd: end)))]
      cluster.propose(operation, txn, call: 3, at: leader)
    default:
      cluster.propose(
        operation,
        Etcdserverpb.RangeRequest(key: key, rangeEnd: end),
        call: 3,
        at: leader
      )
    }
    cluster.settle()
    #expect(deletes.first == 0)
    #expect(store.statistics.keys == (operation == .leaseRevoke ? 0 : Store.stepsPerPause))
    #expect(leases.findFault() == nil)
  }

  @Test(arguments: [ReplicatedOperation.deleteRange, .txn, .leaseRevoke, .setLimit])
  func anInlineTurnLeavesALongEntry(operation: ReplicatedOperation) {
    var txn = Etcdserverpb.TxnRequest()
    txn.success = [Etcdserverpb.RequestOp(request: .requestDeleteRange(Self.deleteAll))]
    cluster.put("short", call: 3, at: leader)
    switch operation {
    case .deleteRange: cluster.propose(operation, Self.deleteAll, call: 4, at: leader)
    case .txn: cluster.propose(operation, txn, call: 4, at: leader)
    case .setLimit:
      let request = Martletpb.SetLimitRequest(limit: .init(name: Array("k".utf8), keys: 1))
      cluster.propose(operation, request, call: 4, at: leader)
    default: cluster.propose(operation, Etcdserverpb.LeaseRevokeRequest(id: 1), call: 4, at: leader)
    }
    // The entries are replicated, and the leader has the acknowledgements.
    for _ in 0..<2 {
      for node in cluster.nodes where node !== leader || leader.undurable.isEmpty {
        cluster.turn(node)
      }
      cluster.deliver()
      for node in cluster.followers {
        cluster.turn(node)
        cluster.sync(node)
      }
    }
    cluster.sync(leader)
    _ = leader.machine.turn(isInline: true)
    #expect(leader.store.currentRevision == Revision(3) && leader.machine.hasWorkForOwnThread)
    _ = leader.machine.turn()
    let last = Revision(operation == .setLimit ? 3 : 4)
    #expect(leader.store.currentRevision == last && !leader.machine.hasWorkForOwnThread)
  }
}
