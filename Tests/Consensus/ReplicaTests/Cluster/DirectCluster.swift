import MartletBase
import MartletLease
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// Several replicas whose messages and disks the test controls. One tick is a tenth of a second.
final class DirectCluster {
  /// One member: its replica, the writes that its disk has not finished, and its answers.
  final class Node {
    let machine: ReplicaMachine
    let store: Store
    let epoch: UInt64
    /// Whether writes hang, so that none becomes durable.
    var hasHungDisk = false
    var undurable: [UInt64] = []
    /// The flush that the replica has asked for. Only `finishFlush` performs it.
    var flush: ReplicaOutput.Flush?
    var answers: [(call: UInt64, error: RequestError?)] = []
    var readyReads: [UInt64] = []
    var lostReads: [UInt64] = []
    var notDone: [ProposalBlockName] = []
    /// The blocks that were proposed here, by their numbers less one, and the call of each.
    fileprivate var blocks: [(call: UInt64, block: ByteBlock, isMembership: Bool)] = []

    init(machine: ReplicaMachine, store: Store, epoch: UInt64) {
      self.machine = machine
      self.store = store
      self.epoch = epoch
    }

    /// Proposes a block, and returns its name.
    @discardableResult
    func propose(_ block: ByteBlock, call: UInt64, isMembership: Bool = false) -> ProposalBlockName
    {
      blocks.append((call, block, isMembership))
      let name = ProposalBlockName(loop: 0, sequence: UInt64(blocks.count))
      if isMembership {
        machine.receive(membership: block, named: name)
      } else {
        machine.receive(proposals: block, named: name)
      }
      return name
    }

    /// Proposes again what has no answer, up to a block.
    fileprivate func repeatBlocks(through last: UInt64) {
      for lost in blocks.prefix(Int(last)) where !answers.contains(where: { $0.call == lost.call })
      {
        propose(lost.block, call: lost.call, isMembership: lost.isMembership)
      }
    }
  }

  let ids: [MemberID]
  let nodes: [Node]
  /// Messages on their way.
  var wires: [RaftMessage] = []
  /// Chooses the messages that are lost.
  var isLost: (RaftMessage) -> Bool = { _ in false }
  /// Whether what is not done is proposed again, as event loops do.
  var repeatsLost = false
  private(set) var now: UInt64 = 1_000_000_000

  static let tickNanoseconds: UInt64 = 100_000_000

  init(
    memberCount: Int = 3,
    _ configure: (inout ReplicaConfiguration) -> Void = { _ in }
  ) throws {
    let peers = (0..<memberCount).map { "m\($0)=http://localhost:\(2400 + $0)" }
    let members = try MemberTable(
      founding: InitialCluster(peers.joined(separator: ",")),
      token: "test"
    )
    ids = (0..<memberCount).compactMap { members.member(named: "m\($0)")?.id }
    let stored = StoredMetadata(founding: members)
    nodes = try ids.enumerated().map { index, id in
      var configuration = ReplicaConfiguration(
        memberID: id,
        epoch: UInt64(100 + index),
        loopCount: 1,
        name: "m\(index)",
        clientURLs: ["http://localhost:\(2300 + index)"]
      )
      configuration.leaseExtensionNanoseconds = 10 * Self.tickNanoseconds
      configure(&configuration)
      let leases = LeaseRegistry()
      let store = try Store(
        storage: TieredStorage(over: MemoryStorage(disk: MemoryDisk())),
        leases: leases
      )
      var restored = RestoredState()
      restored.confState = stored.applied.confState
      let machine = try ReplicaMachine(
        configuration,
        store: store,
        tables: ReplicatedTables(members: members, leases: leases),
        restored: restored,
        appliedTerm: .zero,
        seed: UInt64(index + 1)
      )
      return Node(machine: machine, store: store, epoch: configuration.epoch)
    }
    setClocks()
  }

  private func setClocks() {
    for node in nodes { node.machine.now = now }
  }

  /// Lets a node take one turn, and sends its messages.
  func turn(_ node: Node) {
    node.machine.proposeExpiry()
    let output = node.machine.turn()
    node.undurable += output.writes.map(\.sequence)
    wires += output.messages.filter { !isLost($0) }
    node.flush = output.flush ?? node.flush
    node.readyReads += output.readyReads
    node.lostReads += output.lostReads
    node.notDone += output.proposalsNotDone
    for queue in node.machine.replies where !queue.isEmpty {
      ReplyQueue.forEachAnswer(in: queue.take()) { call, answer in
        if case .failure(let error) = answer {
          node.answers.append((call, error))
        } else {
          node.answers.append((call, nil))
        }
      }
    }
    if repeatsLost, let last = output.proposalsNotDone.map(\.sequence).max() {
      node.repeatBlocks(through: last)
    }
  }

  /// Makes a node's writes durable, unless its disk hangs.
  func sync(_ node: Node) {
    guard !node.hasHungDisk, let last = node.undurable.last else { return }
    node.undurable = []
    node.machine.persisted(through: last)
  }

  func finishFlush(of node: Node) throws {
    guard let flush = node.flush.take() else { return }
    try flush.job.run()
    node.store.finish(flush.job)
    node.machine.flushed(to: flush.mark)
  }

  /// Lets all nodes take turns, sync and receive messages until nothing is left to do.
  func settle() {
    var isQuiet = false
    while !isQuiet {
      let blockCounts = nodes.map(\.blocks.count)
      for node in nodes { turn(node) }
      // A block that was proposed again needs another turn.
      let hasRepeated = nodes.map(\.blocks.count) != blockCounts
      isQuiet =
        !hasRepeated && wires.isEmpty && nodes.allSatisfy { $0.undurable.isEmpty || $0.hasHungDisk }
      for node in nodes { sync(node) }
      deliver()
    }
  }

  /// Delivers the messages that are on their way.
  func deliver() {
    let messages = wires
    wires = []
    for message in messages {
      guard let index = ids.firstIndex(of: message.to) else { continue }
      // Errors are ignored, because a refused message is like a lost one for its sender.
      try? nodes[index].machine.receive(message)
    }
  }

  /// Lets time pass for all nodes or for some.
  func pass(ticks: Int, only some: [Node]? = nil) {
    for _ in 0..<ticks {
      now += Self.tickNanoseconds
      setClocks()
      for node in some ?? nodes { node.machine.tick() }
      settle()
    }
  }

  /// Loses all messages from and to one member; nil ends that.
  func cutOff(_ node: Node?) {
    let id = node.flatMap { node in nodes.firstIndex { $0 === node }.map { ids[$0] } }
    isLost = { $0.from == id || $0.to == id }
    wires.removeAll(where: isLost)
  }

  /// The leader of the newest term, if there is one.
  var leader: Node? {
    nodes.filter { $0.machine.status.role == .leader }
      .max { $0.machine.status.term < $1.machine.status.term }
  }

  func id(of node: Node) -> MemberID? {
    nodes.firstIndex { $0 === node }.map { ids[$0] }
  }

  var followers: [Node] { nodes.filter { $0 !== leader } }

  /// Lets time pass until a member other than `old` leads and a majority knows it.
  func elect(after old: Node? = nil) throws -> Node {
    for _ in 0..<100 {
      pass(ticks: 1)
      if let leader, leader !== old, let id = id(of: leader),
        nodes.count(where: { $0.machine.status.leader == id }) > nodes.count / 2
      {
        return leader
      }
    }
    throw NoLeader()
  }

  struct NoLeader: Error {}

  @discardableResult
  func propose(
    _ operation: ReplicatedOperation,
    _ request: some MartletProto.Message,
    call: UInt64,
    at node: Node
  ) -> ProposalBlockName {
    var batch = ProposalBatch(epoch: node.epoch)
    request.encoded().withUnsafeBytes {
      batch.append(operation, handle: RequestHandle(loop: 0, call: call), request: $0)
    }
    return node.propose(batch.take(), call: call)
  }

  @discardableResult
  func put(_ key: String, call: UInt64, at node: Node) -> ProposalBlockName {
    propose(
      .put,
      Etcdserverpb.PutRequest(key: Array(key.utf8), value: [1]),
      call: call,
      at: node
    )
  }
}

extension RaftMessage {
  var isRefusal: Bool {
    if case .refused? = proposal?.content { true } else { false }
  }
}
