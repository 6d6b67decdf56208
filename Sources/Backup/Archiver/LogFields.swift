import Logging
import MartletBase
import MartletFlags

// Values in the form that the member's other log lines have.
extension Logger.MetadataValue {
  static func duration(_ duration: Duration) -> Self { .string(GoDuration.text(duration)) }
  static func revision(_ revision: Revision) -> Self { .stringConvertible(revision.rawValue) }
}
