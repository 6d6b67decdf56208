import MartletProto

// Problems of members whose quotas or compactions differ, where no setting says which value is right.
extension ClusterView {
  var unequalSpaceProblems: [Problem] {
    // The default mode changes when a member ends the old access.
    unequalQuotaProblems + (hasOldAccess ? [] : unequalCompactionProblems)
  }

  /// The values of a read replica affect only itself.
  private var compared: [MemberHealth] {
    members.filter { $0.role != .readReplica && $0.report?.settings != nil }
  }

  private var unequalQuotaProblems: [Problem] {
    func bytes(_ member: MemberHealth) -> Int64 {
      member.report.flatMap { $0.quotaBytes > 0 ? $0.quotaBytes : nil } ?? .max
    }
    guard setting(SettingNames.quota) == nil, Set(compared.map(bytes)).count > 1,
      let largest = compared.max(by: { bytes($0) < bytes($1) })
    else { return [] }
    let summary = "the members have different quotas, and the smallest limits the whole cluster"
    return [problem(.quotasDiffer, summary, [SettingNames.quota], model: largest)]
  }

  private var unequalCompactionProblems: [Problem] {
    var names: [String] = SettingNames.compaction.filter { name in
      setting(name) == nil && Set(compared.map { $0.spaceValue(name) }).count > 1
    }
    guard let model = compared.first(where: { !names.allSatisfy($0.follows) }) else { return [] }
    // That mode is rejected while the retention is a duration.
    if names.contains(where: { model.spaceValue($0) == "revision" }) { names.reverse() }
    let summary = "the members compact differently, so the retained history depends on the leader"
    return [problem(.compactionsDiffer, summary, names, model: model)]
  }

  private func problem(
    _ code: ProblemCode,
    _ summary: String,
    _ names: [String],
    model: MemberHealth
  ) -> Problem {
    let cause: [String] = compared.map {
      "\($0.label): \(names.map($0.spaceValue).map { $0 == "0" ? "the default" : $0 }.joined(separator: " "))"
    }
    var steps: [Remedy] = []
    var restarts: [Remedy] = []
    for name in names {
      let value: String = model.spaceValue(name)
      let others: [MemberHealth] = compared.filter { $0.spaceValue(name) != value }
      steps.append(settingStep("Give all members the \(name) of \(model.label):", name, value))
      restarts += others.filter { !$0.follows(name) }.flatMap { removal(name, $0) }
    }
    return Problem(code, .warning, summary, cause: cause.joined(separator: ", "), steps + restarts)
  }
}

extension MemberHealth {
  /// An empty retention means the same as 0.
  fileprivate func spaceValue(_ name: String) -> String {
    setting(name).flatMap { $0.value.isEmpty ? nil : $0.value } ?? "0"
  }
}
