import MartletProto

// Why a cluster is slow, by the members' timings of the last minute.
extension ClusterView {
  /// A few slow measurements are normal on any machine.
  private static let slowCountMin: UInt64 = 3
  private static let slowSyncMicrosecondsMin: UInt64 = 6_000_000
  private static let delayCountMin: UInt64 = 10

  var slownessProblems: [Problem] {
    let running: [MemberHealth] = members.filter { $0.state == .up }
    // A lack of CPU also inflates a member's other timings.
    let others: [MemberHealth] = running.filter { starvation(of: $0) == nil }
    return running.compactMap(starvation) + others.compactMap(slowDisk) + slowLinks(among: others)
  }

  /// Slowness alone is a note. It needs action once requests fail, or a member no longer keeps up.
  private func severity(ofSlow slow: [MemberHealth]) -> Problem.Severity {
    let hasTimeouts: Bool = members.contains { $0.report?.progress?.timeouts ?? 0 > 0 }
    // The timeouts at the others do not depend on a member that has no vote.
    let isAffected: Bool = slow.contains {
      $0.readiness == .lagging || $0.report?.progress?.timeouts ?? 0 > 0
    }
    return isAffected || (hasTimeouts && slow.allSatisfy { $0.role == .voter }) ? .warning : .note
  }

  private func starvation(of member: MemberHealth) -> Problem? {
    guard let delays = member.report?.progress?.schedulingDelays,
      delays.slowCount >= max(Self.delayCountMin, delays.count / 4)
        || (delays.slowCount >= Self.slowCountMin && delays.slowMean >= 1_000_000)
    else { return nil }
    return Problem(
      .processStarved,
      severity(ofSlow: [member]),
      "\(member.label) lacks CPU, or is being paused",
      cause: delays.slowText("timers", verb: "were late by"),
      [
        .init(
          "Check its CPU limit and the other load on its machine, and whether the machine swaps or is paused by its host."
        )
      ]
    )
  }

  private func slowDisk(of member: MemberHealth) -> Problem? {
    guard let syncs = member.report?.progress?.syncs,
      syncs.slowCount >= Self.slowCountMin, syncs.slowMicroseconds >= Self.slowSyncMicrosecondsMin
    else { return nil }
    return Problem(
      .diskSlow,
      severity(ofSlow: [member]),
      "the disk of \(member.label) is slow",
      cause: syncs.slowText("syncs", verb: "took"),
      [.init("Remove other load from that disk, or move the log to a faster one with --wal-dir.")]
    )
  }

  /// Names one member if it is an end of every slow link, and the links otherwise.
  private func slowLinks(among ends: [MemberHealth]) -> [Problem] {
    var links: [(ends: [MemberHealth], roundTrips: Martletpb.Timings)] = []
    for (place, one) in ends.enumerated() {
      for other in ends[..<place] {
        let both: [Martletpb.Timings] = [one.link(to: other), other.link(to: one)].compactMap {
          $0?.roundTrips
        }
        let sum: Martletpb.Timings = both.reduce(Martletpb.Timings()) { $0.adding($1) }
        // The probes of both ends are samples of the same link.
        if sum.slowCount >= Self.slowCountMin * UInt64(max(both.count, 1)) {
          links.append(([other, one], sum))
        }
      }
    }
    let common: MemberHealth? = ends.first { member in
      links.count > 1 && links.allSatisfy { $0.ends.contains { $0.id == member.id } }
    }
    if let common {
      let sum: Martletpb.Timings = links.reduce(Martletpb.Timings()) { $0.adding($1.roundTrips) }
      return [slowLink("of \(common.label)", [common], sum)]
    }
    return links.map {
      slowLink("between \(Wording.list($0.ends.map(\.label)))", $0.ends, $0.roundTrips)
    }
  }

  private func slowLink(
    _ place: String,
    _ ends: [MemberHealth],
    _ roundTrips: Martletpb.Timings
  ) -> Problem {
    Problem(
      .networkSlow,
      severity(ofSlow: ends),
      "the network \(place) is slow or loses packets",
      cause: roundTrips.slowText("round trips", verb: "took"),
      [
        .init(
          "Check that network for delay, loss and saturation. If the members are that far apart, raise --heartbeat-interval and --election-timeout."
        )
      ]
    )
  }
}

extension MemberHealth {
  func link(to peer: MemberHealth) -> Martletpb.LinkReport? {
    report?.progress?.links.first { $0.memberID == peer.id }
  }

  /// Such as `syncs 1.2 ms, round trips 0.3 ms, scheduling delays 0.1 ms, 0 timeouts`, with the means of the last minute.
  var timingText: String? {
    guard let progress = report?.progress else { return nil }
    let farthest: Martletpb.Timings? = progress.links.compactMap(\.roundTrips).max {
      $0.mean < $1.mean
    }
    let measures: [(name: String, timings: Martletpb.Timings?)] = [
      ("syncs", progress.syncs), ("round trips", farthest),
      ("scheduling delays", progress.schedulingDelays),
    ]
    let parts: [String] = measures.compactMap { name, timings in
      guard let timings, timings.count > 0 else { return nil }
      return "\(name) \(Wording.duration(microseconds: timings.mean))"
    }
    return (parts + [Wording.count(progress.timeouts, "timeout")]).joined(separator: ", ")
  }
}

extension Martletpb.Timings {
  fileprivate var mean: UInt64 { totalMicroseconds / max(count, 1) }
  fileprivate var slowMean: UInt64 { slowMicroseconds / max(slowCount, 1) }

  /// The numbers come from servers, so they may overflow.
  fileprivate func adding(_ other: Self) -> Self {
    Self(
      count: count &+ other.count,
      totalMicroseconds: totalMicroseconds &+ other.totalMicroseconds,
      maxMicroseconds: max(maxMicroseconds, other.maxMicroseconds),
      slowCount: slowCount &+ other.slowCount,
      slowMicroseconds: slowMicroseconds &+ other.slowMicroseconds
    )
  }

  fileprivate func slowText(_ subject: String, verb: String) -> String {
    "in the last minute, \(slowCount) of \(count) \(subject) \(verb) \(Wording.duration(microseconds: slowMean)) on average"
  }
}
