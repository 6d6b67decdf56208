package import MartletInternalProto
package import MartletProto

/// A downgrade of the cluster that was requested and not cancelled.
package struct DowngradeJob: Sendable, Equatable {
  /// The version to which members are to be downgraded, such as `3.5.0`.
  package var targetVersion: String

  /// The metadata key under which the store keeps the job.
  package static let metadataKey = "replica.downgrade"

  package init(targetVersion: String) {
    self.targetVersion = targetVersion
  }

  /// Encodes a job, or nil for no job, as a `DowngradeInfoSetRequest`.
  package static func encoded(_ job: DowngradeJob?) -> [UInt8] {
    message(job).encoded()
  }

  package static func message(_ job: DowngradeJob?) -> Membershippb.DowngradeInfoSetRequest {
    Membershippb.DowngradeInfoSetRequest(enabled: job != nil, ver: job?.targetVersion ?? "")
  }

  /// Reads what `encoded` wrote.
  package static func decode(_ bytes: [UInt8]) throws(DecodeError) -> DowngradeJob? {
    job(try Membershippb.DowngradeInfoSetRequest(decoding: bytes))
  }

  static func job(_ message: Membershippb.DowngradeInfoSetRequest) -> DowngradeJob? {
    message.enabled ? DowngradeJob(targetVersion: message.ver) : nil
  }
}
