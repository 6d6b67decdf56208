package import MartletBase
import MartletInjection
package import MartletInternalProto
package import MartletLease
package import MartletProto
import MartletRaft

/// What a member provides for requests about leases.
package protocol LeaseHost: ProcedureHost {
  var isStopping: Bool { get }
  var electionTimeoutNanoseconds: UInt64 { get }
  /// How long a request may wait for a leader's response.
  var proposalTimeoutNanoseconds: UInt64 { get }

  /// See `ReplicaDriver.whenUpToDate`.
  func waitUntilUpToDate() async -> Bool
  /// See `ReplicaDriver.whenLeaderIsConfirmed`.
  func waitUntilLeaderIsConfirmed() async -> Bool

  /// These have `LeaderLeases.answer` called at `leader`. They return nil if that fails, if `deadline` passes, or if this member learns of another leader.
  func ask(
    _ leader: MemberID,
    _ request: Martletpb.LeaseRenewRequest,
    until deadline: UInt64
  ) async -> Martletpb.LeaseRenewResponse?
  func ask(
    _ leader: MemberID,
    _ request: Etcdserverpb.LeaseTimeToLiveRequest,
    until deadline: UInt64
  ) async -> Etcdserverpb.LeaseTimeToLiveResponse?

  /// The error of a request that began at `begin`, and to which no leader has responded.
  func failure(since begin: UInt64) -> RequestError
}

/// The procedures that renew leases and report their TTLs in a cluster of several members, where only the leader knows when leases expire.
package struct LeaderLeases: Sendable {
  private let host: any LeaseHost
  private let leases: LeaseRegistry

  package init(_ host: any LeaseHost, _ leases: LeaseRegistry) {
    self.host = host
    self.leases = leases
  }

  /// The time to live that stands for `LeaseRenewal.needsCheckpoint` in responses between members.
  private static let needsCheckpointSeconds: Int64 = -1
  /// The pause before the next request, after the leader did not respond or did not lead.
  private static let retryNanoseconds: UInt64 = 20_000_000

  /// Renews leases at the leader, which may be this member. Retries until a leader responds or the
  /// timeout of a proposal has passed.
  package func renewAtLeader(_ ids: [LeaseID]) async -> Result<[LeaseRenewal], RequestError> {
    await askLeader { () async -> [LeaseRenewal]? in
      await self.renewHere(ids)
    } there: { leader, deadline in
      let request = Martletpb.LeaseRenewRequest(iDs: ids.map(\.rawValue))
      guard let response = await host.ask(leader, request, until: deadline),
        response.renewals.count == ids.count
      else { return nil }
      return response.renewals.map { renewal in
        switch renewal.ttl {
        case Self.needsCheckpointSeconds: .needsCheckpoint
        case ...0: .unknown
        default: .renewed(seconds: renewal.ttl)
        }
      }
    }
  }

  /// The times of a lease by the leader's clock; nil when there is no such lease.
  package func timesFromLeader(of lease: LeaseID) async -> Result<LeaseTimes?, RequestError> {
    await askLeader { () async -> LeaseTimes?? in
      await self.timesHere(of: lease)
    } there: { leader, deadline in
      let request = Etcdserverpb.LeaseTimeToLiveRequest(id: lease.rawValue)
      // The client gets the keys that are known here, which must not be older than the leader's
      // response.
      guard let response = await host.ask(leader, request, until: deadline),
        await host.waitUntilUpToDate()
      else { return nil }
      if response.ttl < 0 { return .some(nil) }
      return LeaseTimes(
        grantedSeconds: response.grantedTTL,
        remainingSeconds: response.ttl,
        keyCount: 0
      )
    }
  }

  private func askLeader<Answer: Sendable>(
    here: () async -> Answer?,
    there: (_ leader: MemberID, _ deadline: UInt64) async -> Answer?
  ) async -> Result<Answer, RequestError> {
    let begin = host.now
    let deadline = begin + host.proposalTimeoutNanoseconds
    while !host.isStopping {
      let replica = host.replicaStatus
      if replica.role == .leader {
        if let answer = await here() { return .success(answer) }
      } else if replica.leader != .none, let answer = await there(replica.leader, deadline) {
        return .success(answer)
      }
      if host.now >= deadline { return .failure(host.failure(since: begin)) }
      guard await host.pause(nanoseconds: Self.retryNanoseconds) else { break }
    }
    return .failure(.serverStopped)
  }

  // MARK: At the leader

  /// Renews leases if this member leads; nil when it cannot be sure that it does.
  ///
  /// The TTL counts from a moment before a quorum confirms this member as the leader. Another member may lead by
  /// the time of the response, but it was elected after that moment, and gives each lease its TTL and an election
  /// timeout more. If the renewal took longer than that timeout, for example because the process was paused, the
  /// result is nil, and the request is repeated.
  private func renewHere(_ ids: [LeaseID]) async -> [LeaseRenewal]? {
    guard let begin = await confirmLeadership() else { return nil }
    var outcomes: [LeaseRenewal] = []
    outcomes.reserveCapacity(ids.count)
    for id in ids {
      let outcome = leases.renew(id, now: begin)
      if outcome == .notPrimary { return nil }
      outcomes.append(outcome)
    }
    return isWithinLease(begin) ? outcomes : nil
  }

  private func timesHere(of lease: LeaseID) async -> LeaseTimes?? {
    guard await confirmLeadership() != nil, leases.isPrimary else { return nil }
    return .some(leases.times(of: lease, now: host.now))
  }

  /// Returns when the confirmation was requested.
  private func confirmLeadership() async -> UInt64? {
    let begin = host.now
    if InjectedBug.renewalUnconfirmed.isOn { return begin }
    guard host.replicaStatus.role == .leader, await host.waitUntilUpToDate() else { return nil }
    if isWithinLease(begin) { return begin }
    // A slow disk delays applying. The leases are now current for this request, so only the confirmation is repeated.
    let retry = host.now
    guard await host.waitUntilLeaderIsConfirmed(), isWithinLease(retry) else { return nil }
    return retry
  }

  private func isWithinLease(_ begin: UInt64) -> Bool {
    host.now < begin + host.electionTimeoutNanoseconds
  }

  // MARK: For peers

  /// Serves a peer's request to renew leases on behalf of its clients. Nil unless this member leads.
  package func answer(
    _ request: Martletpb.LeaseRenewRequest
  ) async -> Martletpb.LeaseRenewResponse? {
    let ids = request.iDs.map { LeaseID($0) }
    guard let outcomes = await renewHere(ids) else { return nil }
    var response = Martletpb.LeaseRenewResponse()
    response.renewals = zip(ids, outcomes).map { id, outcome in
      let seconds: Int64 =
        switch outcome {
        case .renewed(let seconds): seconds
        case .needsCheckpoint: Self.needsCheckpointSeconds
        case .unknown, .notPrimary: 0
        }
      return Martletpb.LeaseRenewal(id: id.rawValue, ttl: seconds)
    }
    return response
  }

  /// Serves a peer's request for the times of a lease. The response has no keys. Nil unless this member leads.
  package func answer(
    _ request: Etcdserverpb.LeaseTimeToLiveRequest
  ) async -> Etcdserverpb.LeaseTimeToLiveResponse? {
    guard let times = await timesHere(of: LeaseID(request.id)) else { return nil }
    var response = Etcdserverpb.LeaseTimeToLiveResponse()
    response.id = request.id
    response.ttl = times?.remainingSeconds ?? -1
    response.grantedTTL = times?.grantedSeconds ?? 0
    return response
  }
}
