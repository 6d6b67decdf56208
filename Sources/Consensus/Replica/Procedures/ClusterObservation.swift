import MartletAuth
import MartletBase
package import MartletMembership
package import MartletProto

/// The procedure that collects what `martletctl status` bases its verdict on. It needs no quorum.
package struct ClusterObservation: Sendable {
  package typealias Observe = @Sendable (Member) async -> Martletpb.ObservedMember

  /// How long it waits for the peers, and for the confirmation of a quorum.
  package static let timeoutNanoseconds: UInt64 = 1_500_000_000
  /// The time that a new leader gets to list the backup's target, and to upload the entries that are missing there.
  package static let firstListingTime: Duration = .seconds(2)
  /// The lag that it reports meanwhile, without a restore point.
  package static let pendingLag: Duration = .milliseconds(1)
  private static let comparisonNanoseconds: UInt64 = 1_000_000_000
  /// Voters whose linearizable read outlasts their report are asked again until this time has passed.
  private static let readNanoseconds: UInt64 = 2_500_000_000
  private static let retryNanoseconds: UInt64 = 50_000_000

  private let host: any TableHost & ComparisonHost
  private let observe: Observe

  /// `observe` gets the report of a member, which may be this one.
  package init(_ host: any TableHost & ComparisonHost, observe: @escaping Observe) {
    self.host = host
    self.observe = observe
  }

  /// The response has no header, and nothing about a managed cluster. A standby has no quorum to confirm.
  package func run(as role: MemberRole = .member) async -> Martletpb.ClusterReportResponse {
    let begin: UInt64 = host.now
    let before = (host.replicaStatus.leader, host.others)
    let (hasQuorum, members) = await concurrently {
      role.canConfirmReads ? await confirmQuorum() : false
    } and: {
      await observeAll()
    }
    var response = Martletpb.ClusterReportResponse(members: members)
    response.hasQuorum = hasQuorum
    // Reports from before an election would contradict the quorum, and a follower's list of members may have been stale.
    if response.hasQuorum, (host.replicaStatus.leader, host.others) != before {
      response.members = await observeAll()
    }
    if response.hasQuorum {
      await awaitReads(&response.members, until: begin + Self.readNanoseconds)
      await awaitFirstListing(&response.members)
      await compare(&response.members)
    }
    let tables: ReplicatedTables = host.tables
    response.alarms = tables.alarms.alarms.map(\.message)
    response.featureLevel = tables.featureLevel.number
    response.settings = tables.settings.entries.filter { !$0.value.isEmpty }.map(\.message)
    response.isBackupPaused = tables.isBackupPaused
    response.isAuthEnabled = tables.auth.isEnabled
    return response
  }

  /// Retries until the timeout, so that an election in progress does not count as a lost quorum.
  private func confirmQuorum() async -> Bool {
    await succeeds(within: Self.timeoutNanoseconds) {
      while await host.linearizableReadFailure() != nil {
        guard await host.pause(nanoseconds: Self.retryNanoseconds) else { return false }
      }
      return true
    }
  }

  private func awaitReads(_ members: inout [Martletpb.ObservedMember], until deadline: UInt64) async
  {
    while host.now < deadline {
      let pending: [Member] = members.filter(\.awaitsRead).compactMap { host.members[$0.memberID] }
        .filter { !$0.isLearner }
      guard !pending.isEmpty, await host.pause(nanoseconds: Self.retryNanoseconds) else { return }
      let new: [Martletpb.ObservedMember] = await observeAll(pending)
      members = members.map { old in new.first { $0.memberID == old.memberID } ?? old }
    }
  }

  /// Asks a new leader again until it knows how far the backup reaches, or reports its whole lag.
  private func awaitFirstListing(_ members: inout [Martletpb.ObservedMember]) async {
    let deadline: UInt64 = host.now + UInt64(Self.firstListingTime / .nanoseconds(1))
    while host.now < deadline, let place = members.firstIndex(where: \.awaitsFirstListing),
      let leader = host.members[members[place].memberID],
      await host.pause(nanoseconds: Self.retryNanoseconds)
    {
      members[place] = await observe(leader)
      // The report of its successor is still that of a follower.
      if members[place].report?.backup?.isUploading != true { members = await observeAll() }
    }
    // The leader's time begins again with a new term or archiver. Its entries have waited at least as long as this request.
    for place in members.indices where members[place].hasPendingLag {
      members[place].report?.backup?.lagMilliseconds = Int64(
        Self.firstListingTime / .milliseconds(1)
      )
    }
  }

  /// Adds the members whose entries are not found equal to this member's report. The leader's last comparison may be a minute old.
  private func compare(_ members: inout [Martletpb.ObservedMember]) async {
    let withData: [MemberID] = members.filter {
      $0.report.map { $0.appliedIndex > 0 && !$0.isRepairing } ?? false
    }.map(\.memberID)
    guard withData.contains(host.memberID),
      let own = members.firstIndex(where: { $0.memberID == host.memberID })
    else { return }
    let failed: [UInt64?] = await host.askOthers { other in
      guard withData.contains(other) else { return nil }
      let agrees: Bool = await succeeds(within: Self.comparisonNanoseconds) {
        await EntryComparison(host).agrees(with: other)
      }
      return agrees ? nil : other.rawValue
    }
    let known: [UInt64] = members[own].report?.uncomparedIDs ?? []
    members[own].report?.uncomparedIDs = Set(known + failed.compactMap { $0 }).sorted()
  }

  private func succeeds(
    within nanoseconds: UInt64,
    _ body: @escaping @Sendable () async -> Bool
  ) async -> Bool {
    let sleep: @Sendable (Duration) async -> Void = { _ in
      _ = await host.pause(nanoseconds: nanoseconds)
    }
    return await withTimeout(.nanoseconds(nanoseconds), sleep: sleep) {
      await body() && !Task.isCancelled
    }
  }

  private func observeAll(_ listed: [Member]? = nil) async -> [Martletpb.ObservedMember] {
    await withTaskGroup(of: Martletpb.ObservedMember.self) { group in
      for member in listed ?? host.members.members { group.addTask { await observe(member) } }
      var members: [Martletpb.ObservedMember] = []
      for await member in group { members.append(member) }
      return members.sorted { $0.memberID < $1.memberID }
    }
  }
}

extension Martletpb.ObservedMember {
  fileprivate var memberID: MemberID { MemberID(listed?.member?.id ?? 0) }

  fileprivate var awaitsRead: Bool {
    guard isReachable, let progress = report?.progress, !progress.hasRead else { return false }
    return Readiness(rawValue: progress.readiness)?.servesClients == true
  }

  fileprivate var hasPendingLag: Bool {
    let lag: Duration = .milliseconds(report?.backup?.lagMilliseconds ?? 0)
    return awaitsFirstListing && lag == ClusterObservation.pendingLag
  }

  fileprivate var awaitsFirstListing: Bool {
    guard let backup = report?.backup, backup.isUploading, backup.latest == nil,
      backup.failure.isEmpty, !backup.needsBase
    else { return false }
    return backup.lagMilliseconds > 0
      && .milliseconds(backup.lagMilliseconds) <= ClusterObservation.firstListingTime
  }
}
