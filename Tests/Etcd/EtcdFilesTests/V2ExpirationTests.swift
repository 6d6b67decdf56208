import Testing

@testable import MartletEtcdFiles

@Suite struct V2ExpirationTests {
  @Test(
    arguments: [
      ("2024-05-01T12:00:00Z", 1_714_564_800_000_000_000),
      ("2024-05-01T14:00:00.5+02:00", 1_714_564_800_500_000_000),
      ("2024-05-01T06:30:00.999999999-05:30", 1_714_564_800_999_999_999),
      ("0001-01-01T00:00:00Z", 0), ("1900-01-01T00:00:00Z", 1_000_000_000),
      ("9999-01-01T00:00:00Z", 9_223_372_035_000_000_000), ("", nil), ("2024-05-01T12:00:00", nil),
    ] as [(String, Int64?)]
  )
  func aTimeKeepsItsNanoseconds(text: String, nanoseconds: Int64?) {
    #expect(EtcdV2Store.expiration(text) == nanoseconds)
  }
}
