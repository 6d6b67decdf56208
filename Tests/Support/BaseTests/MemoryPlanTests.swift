import MartletBase
import Testing

struct MemoryPlanTests {
  @Test func theProcessorsFollowTheMemory() {
    let plans = [64 << 20, 2 << 30, 8 << 30].map { MemoryPlan(limitBytes: $0, processorCount: 64) }
    #expect(plans.map(\.processorCount) == [4, 4, 16])
    #expect(plans.map(\.eventLoopCount) == [2, 2, 8])
  }

  @Test func sizesShrinkInProportionBetweenTwoBounds() {
    let limits: [Int?] = [nil, 64 << 30, 2 << 30, 1 << 30, 128 << 20, 1]
    let plans = limits.map { MemoryPlan(limitBytes: $0) }
    #expect(plans.map { $0.backupBufferBytes >> 20 } == [256, 256, 256, 128, 16, 8])
    let capped: [Int] = plans.map { min(1 << 30, $0.backupBufferBytesMax) >> 20 }
    #expect(capped == [1024, 1024, 512, 256, 32, 16])
  }

  /// Peers compute each other's share from the limit alone, also across releases.
  @Test func theShareOfTheDataIsThatOfTheLastRelease() {
    let shares: [Int?] = [64, 128, 256, 1024, 8192].map { (mebibytes: Int) in
      MemoryPlan(limitBytes: mebibytes << 20).data.map { $0.bytesMax(liveKeyCount: 0) >> 20 }
    }
    #expect(shares == [24, 76, 180, 804, 7012])
    #expect(MemoryPlan.unlimited.data == nil)
  }

  @Test(arguments: [1, 2, 6, 64, 4096])
  func theSharesFitIntoEveryLimit(processorCount: Int) throws {
    var limitBytes: Int = MemoryPlan.limitBytesMin
    var lastShare: Int = 0
    while limitBytes < 1 << 59 {
      let plan = MemoryPlan(limitBytes: limitBytes, processorCount: processorCount)
      try #require(plan.plannedBytes <= limitBytes)
      try #require(plan.data == MemoryPlan(limitBytes: limitBytes).data)
      let share: Int = try #require(plan.data).bytesMax(liveKeyCount: 0)
      try #require(share > lastShare, "more memory must hold more data")
      lastShare = share
      limitBytes += limitBytes / 53
    }
  }

  @Test(arguments: [
    (1024, 128, false), (1024, 768, false), (1024, 960, true), (128, 1024, true),
    (8192, 4096, false), (32768, 8192, true),
  ])
  func onlyAMuchLowerLimitNeedsSmallerBuffers(from: Int, to: Int, fits: Bool) {
    let plan = MemoryPlan(limitBytes: from << 20)
    #expect(plan.hasBuffers(thatFit: MemoryPlan(limitBytes: to << 20)) == fits)
  }
}
