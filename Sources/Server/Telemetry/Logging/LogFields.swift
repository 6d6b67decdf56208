package import Logging
package import MartletBase
import MartletFlags
package import MartletThreads

// Values of fields in the form that etcd's log has.

extension Logger.MetadataValue {
  /// A duration, as `25.3ms`.
  package static func duration(nanoseconds: UInt64) -> Self {
    .string(GoDuration.text(.nanoseconds(Int64(clamping: nanoseconds))))
  }

  /// The time since `start`.
  package static func took(since start: MonotonicTime) -> Self {
    .duration(nanoseconds: MonotonicTime.now.nanoseconds(since: start))
  }

  package static func number(_ value: Int) -> Self { .stringConvertible(value) }
  package static func number(_ index: LogIndex) -> Self { .stringConvertible(index.rawValue) }
  package static func number(_ revision: Revision) -> Self { .stringConvertible(revision.rawValue) }
}
