import Logging
import MartletBase
import MartletEvents
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRaft
import MartletReplica
import MartletTelemetry
import MartletThreads

/// While this member leads, compares the rolling hash of its state with those of the other members at equal
/// applied indexes. For members whose data differs it raises the alarm CORRUPT through the log.
///
/// The check is always on. An index that cannot be compared is no success, and a member that could not be
/// compared for long is logged.
package struct HashChecker: Sendable {
  package let member: LocalMember

  /// How often the members are asked.
  private static let interval = Duration.milliseconds(500)
  private static let callTimeout = Duration.seconds(2)
  /// After how many rounds without a comparison a member is mentioned in the log.
  private static let silentRoundsMax = 120

  package init(member: LocalMember) {
    self.member = member
  }

  /// Compares until the task is cancelled.
  package func run() async {
    var round = HashRound(member: member)
    while await Task.pause(for: Self.interval) {
      guard member.status.current.role == .leader else {
        round.forget()
        continue
      }
      await round.run(timeout: Self.callTimeout, silentRoundsMax: Self.silentRoundsMax)
    }
  }

  /// Compares this member's data with that of all others that answer, whoever leads. Throws `StartError` when
  /// it differs from what a majority has, or, without a majority, from what the leader has. If the leader has
  /// not answered either, any difference counts. Only a majority also causes a repair.
  package func checkBeforeServing() async throws {
    let round = HashRound(member: member)
    var result = HashRound.Finding.unknown
    for _ in 0..<Self.initialTriesMax {
      result = await round.finding(timeout: Self.callTimeout)
      guard case .unknown = result else { break }
      // This member is still behind the others, or they do not answer.
      try? await Task.sleep(for: Self.initialPause)
    }
    switch result {
    case .alone:
      break
    case .unknown:
      member.logger.warning("this member's data could not be compared with another member's")
    case .equal:
      member.logger.info("this member's data matches another member's")
    case .difference(let found):
      try judge(found)
    }
  }

  private static let initialTriesMax = 100
  private static let initialPause = Duration.milliseconds(50)

  private func judge(_ found: HashRound.Difference) throws(StartError) {
    let hashes = found.hashes.map { "\($0.member)=\(String($0.hash, radix: 16))" }
    let isOther = !found.verdict.suspects.contains(member.memberID)
    member.logger.log(
      .otherData,
      [
        "meaning": isOther
          ? "another member's data differs from this one's"
          : "this member's data differs from the others'",
        "member": "\(found.verdict.suspects.map { "\($0)" }.joined(separator: ","))",
        "index": .number(found.index), "hashes": "\(hashes)",
      ]
    )
    if isOther { return }
    if found.verdict.isByMajority { member.status.integrity.report(Damage(.minority)) }
    throw StartError.failed(
      "InitialCorruptCheck: this member's data differs from the others' at index \(found.index) "
        + "(\(hashes.joined(separator: ", "))): remove the member, add it again, and start it with "
        + "an empty data directory"
    )
  }

  /// Answers a peer with the hash at the index that it asks for, or with the newest one if that is not known.
  static func answer(
    _ request: Martletpb.HashAtIndexRequest,
    _ mailbox: Mailbox<ReplicaThread.Input>
  ) async throws(RPCStatus) -> Martletpb.HashAtIndexResponse {
    let index = LogIndex(request.index)
    guard let found = await mailbox.ask(ifStopped: nil, { .hash(at: index, $0) }) else {
      throw .unavailable("the member is stopping")
    }
    return Martletpb.HashAtIndexResponse(
      index: found.hash.index.rawValue,
      hash: found.hash.hash,
      isKnown: found.isKnown
    )
  }
}

/// What the checker remembers from round to round.
private struct HashRound {
  let member: LocalMember
  /// The number of rounds since each member was last compared.
  private var silent: [MemberID: Int] = [:]

  init(member: LocalMember) {
    self.member = member
  }

  mutating func forget() {
    silent = [:]
  }

  mutating func run(timeout: Duration, silentRoundsMax: Int) async {
    let others = member.others
    let comparisons = await Self.collect(from: others) { [self] in await compare($0, timeout) }
    for other in others {
      guard let comparison = comparisons[other] else {
        let rounds = silent[other, default: 0] + 1
        silent[other] = rounds
        if rounds % silentRoundsMax == 0 {
          member.logger.warning(
            "a member's data has not been compared recently",
            metadata: ["member": "\(other)", "rounds": "\(rounds)"]
          )
        }
        continue
      }
      silent[other] = 0
      guard comparison.own != comparison.theirs else { continue }
      await decide(at: comparison.index, between: others, timeout)
    }
  }

  /// Asks all members at once, so that those that hang delay the result by only one timeout.
  private static func collect<Response: Sendable>(
    from others: [MemberID],
    _ ask: @escaping @Sendable (MemberID) async -> Response?
  ) async -> [MemberID: Response] {
    await withTaskGroup(of: (MemberID, Response?).self) { group in
      for other in others { group.addTask { (other, await ask(other)) } }
      var responses: [MemberID: Response] = [:]
      for await (other, response) in group { responses[other] = response }
      return responses
    }
  }

  /// An index at which two members differ, with the hashes of all members that answered.
  struct Difference {
    var index: LogIndex
    var verdict: HashComparison
    var hashes: [(member: MemberID, hash: UInt64)]
  }

  enum Finding {
    /// There is no other member.
    case alone
    /// Nothing could be compared.
    case unknown
    /// This member has the same data as at least one other, and none is known to differ.
    case equal
    case difference(Difference)
  }

  /// Whether this member and the others differ, as far as that can be said now.
  func finding(timeout: Duration) async -> Finding {
    let others = member.others
    var finding = others.isEmpty ? Finding.alone : .unknown
    let comparisons = await Self.collect(from: others) { await compare($0, timeout) }
    for other in others {
      guard let comparison = comparisons[other] else { continue }
      guard comparison.own != comparison.theirs else {
        finding = .equal
        continue
      }
      guard let hashes = await hashes(at: comparison.index, of: others, timeout) else { continue }
      let verdict = HashComparison(
        hashes,
        leader: member.status.current.leader,
        memberCount: others.count + 1,
        readReplicas: member.readReplicas(among: others + [member.memberID])
      )
      return .difference(
        Difference(index: comparison.index, verdict: verdict, hashes: hashes)
      )
    }
    return finding
  }

  /// The hashes at an index of this member and of all others that still know theirs; nil when this member
  /// does not know its own any more.
  private func hashes(
    at index: LogIndex,
    of others: [MemberID],
    _ timeout: Duration
  ) async -> [(member: MemberID, hash: UInt64)]? {
    guard let own = await member.replica.hash(at: index), own.isKnown else { return nil }
    var hashes = [(member: member.memberID, hash: own.hash.hash)]
    let answers = await Self.collect(from: others) { await ask($0, at: index, timeout) }
    for other in others {
      if let answer = answers[other], answer.index == index {
        hashes.append((other, answer.hash))
      }
    }
    return hashes
  }

  /// The hashes of another member and of this one at some index that both know; nil when there is no such
  /// index now, or the member does not answer.
  private func compare(
    _ other: MemberID,
    _ timeout: Duration
  ) async -> (index: LogIndex, own: UInt64, theirs: UInt64)? {
    // The other member is asked first, because this one has most likely applied as much, since it leads.
    guard let theirs = await ask(other, at: .zero, timeout) else { return nil }
    guard let own = await member.replica.hash(at: theirs.index) else { return nil }
    if own.isKnown { return (theirs.index, own.hash.hash, theirs.hash) }
    let index = ReplicaMachine.commonIndex(notAbove: min(theirs.index, own.hash.index))
    guard let mine = await member.replica.hash(at: index), mine.isKnown,
      let again = await ask(other, at: index, timeout), again.index == index
    else { return nil }
    return (index, mine.hash.hash, again.hash)
  }

  private func ask(_ other: MemberID, at index: LogIndex, _ timeout: Duration) async -> StateHash? {
    let request = Martletpb.HashAtIndexRequest(index: index.rawValue)
    do throws(RPCError) {
      let answer = try await member.peers.call(other, timeout: timeout) {
        peer,
        options throws(RPCError) in
        try await peer.hashAtIndex(request, options: options)
      }
      return StateHash(index: LogIndex(answer.index), hash: answer.hash)
    } catch {
      return nil
    }
  }

  /// Called when a member differs. Asks all members for their hash at the same index, and raises the alarm
  /// for those whose data is found to be wrong.
  private func decide(
    at index: LogIndex,
    between others: [MemberID],
    _ timeout: Duration
  ) async {
    guard let hashes = await hashes(at: index, of: others, timeout) else { return }
    let verdict = HashComparison(
      hashes,
      leader: member.memberID,
      memberCount: others.count + 1,
      readReplicas: member.readReplicas(among: others)
    )
    member.raiseCorruption(
      of: verdict.suspects,
      Etcdserverpb.CorruptionReport(
        index: index.rawValue,
        isByMajority: verdict.isByMajority,
        hashes: hashes.map {
          Etcdserverpb.MemberHash(memberID: $0.member.rawValue, hash: $0.hash)
        }
      )
    )
  }
}

extension ReplicaThread {
  fileprivate func hash(at index: LogIndex) async -> (hash: StateHash, isKnown: Bool)? {
    await ask(ifStopped: nil) { .hash(at: index, $0) }
  }
}

extension ReplicaThread.Input {
  /// Asks for the replica's hash at an index, or for the newest one when that is not known. The result is nil when
  /// the replica has stopped.
  fileprivate static func hash(
    at index: LogIndex,
    _ reply: @escaping @Sendable ((hash: StateHash, isKnown: Bool)?) -> Void
  ) -> Self {
    .inspect { machine in
      guard let machine else { return reply(nil) }
      guard let hash = machine.stateHash(at: index) else {
        return reply((machine.stateHash, false))
      }
      reply((StateHash(index: index, hash: hash), true))
    }
  }
}
