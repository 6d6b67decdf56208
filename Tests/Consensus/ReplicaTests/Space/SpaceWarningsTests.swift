import MartletReplica
import Testing

@Suite("Warnings before the quota is used up")
struct SpaceWarningsTests {
  @Test("each level once, and again after the use has fallen")
  func levels() {
    var warnings = SpaceWarnings()
    let reported = [10, 79, 80, 85, 79, 81, 91, 95, 89, 90, 84, 90, 74, 70, 92].map {
      warnings.newLevel(used: $0 * 1000, of: 100_000)
    }
    #expect(
      reported == [nil, nil, 80, nil, nil, nil, 90, nil, nil, nil, nil, 90, nil, nil, 90]
    )
    #expect(warnings.reported == 90)
  }
}
