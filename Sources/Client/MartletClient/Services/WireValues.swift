import MartletProto

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// Conversions of the fields of Martlet's own services, in which 0 and the empty text mean "none".
enum WireValues {
  static func optional(_ text: String) -> String? { text.isEmpty ? nil : text }
  static func optional(_ number: Int64) -> Int64? { number > 0 ? number : nil }

  static func date(milliseconds: Int64) -> Date {
    Date(timeIntervalSince1970: Double(milliseconds) / 1000)
  }

  static func optionalDate(milliseconds: Int64) -> Date? {
    milliseconds > 0 ? date(milliseconds: milliseconds) : nil
  }

  static func missing(_ members: [Martletpb.MissingMember]) -> [Cluster.MissingMember] {
    members.map {
      Cluster.MissingMember(id: MemberID(rawValue: $0.id), name: $0.name, reason: $0.reason)
    }
  }
}
