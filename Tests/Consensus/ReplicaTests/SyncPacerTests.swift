import MartletReplica
import Testing

struct SyncPacerTests {
  private static func run(
    _ count: Int,
    milliseconds: UInt64,
    inFlight: Int = 0,
    _ pacer: inout SyncPacer
  ) {
    for _ in 0..<count {
      pacer.noteBegin(at: 0, inFlight: inFlight)
      pacer.noteEnd(nanoseconds: milliseconds * 1_000_000)
    }
  }

  private static func slowDisk() -> SyncPacer {
    var pacer = SyncPacer()
    run(3, milliseconds: 12, &pacer)
    return pacer
  }

  @Test func aFastDiskWithOutliersHasOneSyncAtATime() {
    var pacer = SyncPacer()
    for _ in 0..<10 {
      Self.run(3, milliseconds: 1, &pacer)
      Self.run(2, milliseconds: 500, &pacer)
      #expect(pacer.nextBegin(inFlight: 0) == 0 && pacer.nextBegin(inFlight: 1) == nil)
    }
  }

  @Test func aSlowDiskHasALimitedNumberOfEvenlySpacedSyncs() {
    var pacer = Self.slowDisk()
    pacer.noteBegin(at: 100_000_000, inFlight: 0)
    #expect(pacer.nextBegin(inFlight: 1) == 102_000_000)
    #expect(pacer.nextBegin(inFlight: SyncPacer.syncsMax) == nil)
    Self.run(1000, milliseconds: 13, inFlight: 3, &pacer)
    #expect(pacer.allowsOverlap)
  }

  @Test func overlappingEndsWhenTheDiskBecomesFast() {
    var pacer = Self.slowDisk()
    Self.run(3, milliseconds: 2, inFlight: 1, &pacer)
    #expect(!pacer.allowsOverlap)
  }

  @Test func overlappingIsSuspendedOnADiskThatSerializesSyncs() {
    var pacer = Self.slowDisk()
    Self.run(SyncPacer.trialSyncs, milliseconds: 24, inFlight: 1, &pacer)
    Self.run(SyncPacer.suspensionSyncs - 1, milliseconds: 12, &pacer)
    #expect(!pacer.allowsOverlap)
    Self.run(1, milliseconds: 12, &pacer)
    #expect(pacer.allowsOverlap)
  }
}
