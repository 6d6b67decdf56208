import MartletLog
import MartletSimulatedDisks
import Testing

@Suite struct PreparationTests {
  @Test(arguments: [(100, 3), (1_800_000, 1)])
  func fillingPausesUntilTheSegmentIsNeededSoon(appendedBytes: Int, expectedPauses: Int) throws {
    let configuration = LogConfiguration(segmentBytesMax: 2 << 20, firstSegmentBytes: 2 << 20)
    let (log, _) = try openLog(SimulatedFileSystem(seed: 1), configuration)
    try log.write([entry(1)])
    var pauses: Int = 0
    try log.preparer.prepare {
      pauses += 1
      guard pauses == 1 else { return }
      #expect(throws: Never.self) {
        try log.write([entry(2, String(repeating: "x", count: appendedBytes))])
      }
    }
    #expect(pauses == expectedPauses)
    #expect(log.preparer.isReady)
  }
}
