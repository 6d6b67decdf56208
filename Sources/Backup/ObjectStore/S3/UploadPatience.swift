/// Lengthens the wait for the response to an upload after such a wait has timed out. A proxy may accept a whole body at
/// once and forward it over a slow link, so that its progress cannot be seen. It has neither a clock nor I/O.
struct UploadPatience {
  /// The wait never exceeds the time that the body would take at this rate.
  private static let bytesPerSecondMin = 4 << 10
  private static let factorMax = 256

  private var factor = 1
  /// The size of the largest upload that has timed out since `factor` was 1.
  private var stalledBytes = 0

  func timeout(_ usual: Duration, forBytes bytes: Int) -> Duration {
    min(usual * factor, usual + .seconds(bytes / Self.bytesPerSecondMin))
  }

  mutating func noteStall(ofBytes bytes: Int) {
    guard bytes >= Self.bytesPerSecondMin else { return }
    factor = min(factor * 4, Self.factorMax)
    stalledBytes = max(stalledBytes, bytes)
  }

  /// Notes an upload that has succeeded within the usual timeout.
  mutating func noteTimelyUpload(ofBytes bytes: Int) {
    if bytes >= stalledBytes { self = UploadPatience() }
  }
}
