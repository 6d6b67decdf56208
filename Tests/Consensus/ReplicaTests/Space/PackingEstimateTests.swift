import MartletReplica
import Testing

struct PackingEstimateTests {
  @Test func aRewriteShowsWhatTheNextOneWouldLeave() {
    var estimate = PackingEstimate()
    #expect(estimate.bytesAfterRewrite(inUse: 100, occupied: 200) == 100)
    estimate.noteRewrite(inUse: 100, occupied: 175)
    #expect(estimate.bytesAfterRewrite(inUse: 100, occupied: 175) == 175)
    #expect(estimate.bytesAfterRewrite(inUse: 200, occupied: 350) == 350, "more of the same data")
    #expect(
      estimate.bytesAfterRewrite(inUse: 40, occupied: 350) == 70,
      "deletions are worth a rewrite"
    )
    #expect(estimate.bytesAfterRewrite(inUse: 100, occupied: 125) == 125, "other data packs better")
    #expect(estimate.bytesAfterRewrite(inUse: 100, occupied: 175) == 125)
  }
}
