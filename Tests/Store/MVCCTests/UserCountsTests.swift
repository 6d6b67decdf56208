import MartletBase
import MartletMVCC
import Testing

struct UserCountsTests {
  /// The roles overlap, and grow and shrink between small and large.
  @Test func sumsFollowCountsAndRoles() {
    var random = SeededGenerator(seed: 1)
    var counts = UserCounts()
    var model = [Int](repeating: 0, count: 34)
    var roles = [Set<Int>](repeating: [], count: 3)
    func key(_ user: Int) -> UserKey { UserKey([UInt8(user)]) }
    for _ in 0..<3000 {
      let user: Int = random.below(model.count)
      let role: Int = random.below(roles.count)
      if random.oneIn(4) {
        roles[role].formSymmetricDifference([user])
      } else {
        let change: Int = model[user] > 0 && random.oneIn(2) ? -1 : 1
        model[user] += change
        counts.add(change, to: key(user))
      }
      let group = UserGroup(role: [UInt8(role)], users: roles[role].sorted().map(key))
      let sums: [Int] = [counts.sum(of: group), counts.sum(of: UserGroup(key(user)))]
      let expected: Int = roles[role].reduce(0) { $0 + model[$1] }
      #expect(sums == [expected, model[user]])
    }
  }
}
