import MartletReplica
import MartletServer
import Testing

private let second: UInt64 = 1_000_000_000

struct CompactionFlagTests {
  @Test(
    arguments: [
      ("periodic", "0", nil), ("periodic", "", nil), ("periodic", "0s", nil),
      ("periodic", "2", .periodic(nanoseconds: 7200 * second)),
      ("periodic", "90s", .periodic(nanoseconds: 90 * second)),
      ("revision", "0", nil), ("revision", "1000", .revision(count: 1000)),
      ("space", "0", .space(bytesMax: 2 << 30, retentionNanoseconds: 0)),
      ("space", "1m", .space(bytesMax: 2 << 30, retentionNanoseconds: 60 * second)),
    ] as [(String, String, CompactionPolicy.Mode?)]
  )
  func theTwoFlagsSelectAMode(
    mode: String,
    retention: String,
    parsed: CompactionPolicy.Mode?
  )
    throws
  {
    var configuration = ServerConfiguration()
    configuration.autoCompactionMode = mode
    configuration.autoCompactionRetention = retention
    #expect(try configuration.resolve().compaction == parsed)
  }
}
