package import MartletBase

/// The membership of a cluster. Each list is in ascending order, without duplicates.
package struct ConfState: Sendable, Hashable {
  package var voters: [MemberID]
  package var learners: [MemberID]

  package init(voters: [MemberID] = [], learners: [MemberID] = []) {
    self.voters = voters
    self.learners = learners
  }

  /// The membership after `change`; nil when no voter would be left.
  package func after(_ change: ConfChange) -> ConfState? {
    let member = change.member
    var result = self
    guard member != .none else { return result }
    switch change.kind {
    case .updateNode:
      break
    case .addVoter:
      result.learners.removeAll { $0 == member }
      Self.insert(member, into: &result.voters)
    case .addLearner:
      result.voters.removeAll { $0 == member }
      Self.insert(member, into: &result.learners)
    case .removeNode:
      result.voters.removeAll { $0 == member }
      result.learners.removeAll { $0 == member }
    }
    return result.voters.isEmpty ? nil : result
  }

  private static func insert(_ member: MemberID, into list: inout [MemberID]) {
    let position = list.firstIndex { $0 >= member } ?? list.count
    if position < list.count, list[position] == member { return }
    list.insert(member, at: position)
  }

  /// Whether the lists are sorted and nobody is in them twice.
  package var isValid: Bool {
    for list in [voters, learners] {
      if list.first == MemberID.none { return false }
      for (left, right) in zip(list, list.dropFirst()) where left >= right { return false }
    }
    return Set(learners).isDisjoint(with: voters)
  }
}
