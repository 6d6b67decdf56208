import MartletBase

// A cluster from which no rolling upgrade to this release can start. Its members refuse it; see `UpgradePath`.
extension ClusterView {
  private static let previousRelease: [Int] = [0, 7]
  private static let minimumLevel: UInt64 = 8

  /// It is a warning if it may explain why a member does not serve.
  var upgradeProblems: [Problem] {
    let name: String = "Martlet "
    // A leader of this release raises the level at once.
    guard let leader = members.first(where: { $0.id == leaderID }), leader.version.hasPrefix(name),
      leader.version != name + Release.martlet
    else { return [] }
    let release: [Int] = leader.version.dropFirst(name.count).split(separator: ".")
      .compactMap { Int($0) }
    let cause: String
    let rolling: String
    if release.lexicographicallyPrecedes(Self.previousRelease) {
      cause = "its leader runs \(Wording.printable(leader.version))"
      rolling = "First bring all members to 0.7.0, including any that already runs a later release."
    } else if (1..<Self.minimumLevel).contains(featureLevel) {
      cause = "it is at feature level \(featureLevel)"
      rolling = "Remove --max-feature-level from all members, and start or remove absent ones."
    } else {
      return []
    }
    let areAllServing: Bool = members.allSatisfy { $0.state == .up && $0.readiness != .starting }
    return [
      Problem(
        .upgradeBlocked,
        areAllServing ? .note : .warning,
        "members of Martlet \(Release.martlet) cannot serve in this cluster",
        cause: cause,
        [Remedy(rolling), Remedy("Or stop all members, and upgrade them together.")]
      )
    ]
  }
}
