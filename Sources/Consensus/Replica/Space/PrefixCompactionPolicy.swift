package import MartletBase
package import MartletMVCC

/// The store as `PrefixCompactionPolicy` sees it.
package protocol PrefixHistories {
  func prefixHistories() -> [PrefixHistory]
  func revision(
    freeing bytes: Int,
    of resource: Footprint.Resource,
    under prefix: [UInt8]
  ) -> Revision?
  func compactedRevision(ofPrefix prefix: [UInt8]) -> Revision
}

extension Store: PrefixHistories {}

/// Decides when a member proposes to compact the history of one limited prefix, so that its writes take neither the history nor the
/// quota of other keys.
///
/// Each prefix with a limit of bytes has a share of the `HistoryBudget`, and the other keys have the rest. Shares matter only when
/// the budget is exceeded: then whoever is furthest above its share loses its oldest history. If that is the other keys, the
/// decision is left to `CompactionPolicy`.
package struct PrefixCompactionPolicy {
  package enum Decision: Equatable, Sendable {
    case none
    /// A proposal is in flight. No other history may be compacted for space meanwhile.
    case wait
    case compact(prefix: [UInt8], at: Revision)
  }

  /// A smaller excess than this fraction of the quota or the memory is not worth a compaction.
  private static let excessShareMin: Int = 1024
  /// The time after which a proposal counts as lost.
  private static let timeoutNanoseconds: UInt64 = 1_000_000_000

  private let quotaBytes: Int?
  /// Whether the other keys are compacted for space too. Otherwise their history stays, and reduces the budget like live data.
  private let compactsOthers: Bool
  private var inFlight: (time: UInt64, prefix: [UInt8], revision: Revision)?

  package init(_ rules: SpaceRules) {
    if case .space(let bytesMax, _) = rules.compaction {
      quotaBytes = bytesMax == .max ? nil : bytesMax
      compactsOthers = true
    } else {
      quotaBytes = rules.quotaBytes
      compactsOthers = false
    }
  }

  package mutating func decide(
    _ seen: CompactionPolicy.Observation,
    _ store: some PrefixHistories
  ) -> Decision {
    if let (time, prefix, revision) = inFlight {
      let isDone: Bool = store.compactedRevision(ofPrefix: prefix) >= revision
      guard isDone || seen.now > time + Self.timeoutNanoseconds else { return .wait }
      inFlight = nil
    }
    guard seen.hasLeader else { return .none }
    for (resource, bytesMax) in [
      (Footprint.Resource.file, quotaBytes), (.memory, seen.memoryBytesMax),
    ] {
      guard let bytesMax, let (prefix, bytes) = excess(of: resource, bytesMax, seen, store),
        let revision = store.revision(freeing: bytes, of: resource, under: prefix)
      else { continue }
      inFlight = (seen.now, prefix, revision)
      return .compact(prefix: prefix, at: revision)
    }
    return .none
  }

  /// The prefix that must free space, and the amount.
  private func excess(
    of resource: Footprint.Resource,
    _ bytesMax: Int,
    _ seen: CompactionPolicy.Observation,
    _ store: some PrefixHistories
  ) -> (prefix: [UInt8], bytes: Int)? {
    let account: StoreAccount = compactsOthers ? seen.store : seen.store.keepingUnlimitedHistory
    var budget = HistoryBudget(resource, bytesMax: bytesMax, account)
    // The estimates are too low, so half of the history goes, as in `CompactionPolicy`.
    if resource == .memory, seen.isNearCeiling, !seen.isRemoving {
      budget.halveUse()
    } else if !budget.isExceeded(atLeader: seen.isLeader) {
      return nil
    }
    let histories: [PrefixHistory] = store.prefixHistories()
    // However high the limits are, half of the budget remains for the other keys.
    let limitSum: Double = histories.reduce(0) { $0 + Double($1.bytesMax) }
    let whole: Double = max(Double(quotaBytes ?? 0), 2 * limitSum)
    let parties = histories.map { history in
      let share = Int(Double(budget.budgetBytes) * Double(history.bytesMax) / whole)
      return (prefix: history.prefix, share: share, excess: history.surplus[resource] - share)
    }
    let overrun: Int = budget.usedBytes - budget.budgetBytes
    let excessOfOthers: Int = parties.reduce(overrun) { $0 - $1.excess }
    guard let worst = parties.max(by: { $0.excess < $1.excess }),
      worst.excess > bytesMax / Self.excessShareMin,
      !compactsOthers || worst.excess >= excessOfOthers
    else { return nil }
    return (worst.prefix, min(overrun + budget.budgetBytes / 4, worst.excess))
  }
}

extension StoreAccount {
  /// The account as if the history outside the limited prefixes were live data.
  fileprivate var keepingUnlimitedHistory: StoreAccount {
    var account: StoreAccount = self
    account.surplus = surplus.limited(to: limitedHistory)
    account.peak = peak + surplus - account.surplus
    return account
  }
}
