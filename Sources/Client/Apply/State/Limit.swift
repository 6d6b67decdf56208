package import MartletProto
import MartletTerminal

/// The prefix, user or role that a limit belongs to.
package struct LimitSubject: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The raw values are the fields of a file.
  enum Kind: String, CaseIterable, Sendable {
    case prefix, role, user

    var subject: Martletpb.Limit.Subject {
      self == .prefix ? .prefix : self == .role ? .role : .user
    }
    var resources: [LimitResource] { subject.resources }
  }

  let kind: Kind
  let name: Name

  // The bounds of the server's `LimitTable`.
  static let countMax: Int = 1000
  static let nameBytesMax: Int = 512

  /// Whether a limit with these values needs the feature level of Martlet 0.8.0.
  func needsLevel9(for values: LimitValues) -> Bool {
    values.contains { resource, value in
      value > 0 && (kind == .role || [.readRate, .writeRate, .leases].contains(resource))
    }
  }

  package var description: String { "\(kind.rawValue) \(name)" }

  package static func < (left: LimitSubject, right: LimitSubject) -> Bool {
    (left.kind.rawValue, left.name) < (right.kind.rawValue, right.name)
  }
}

extension LimitResource {
  var valueMax: Int64 { self == .rate ? 1_000_000_000 : .max }

  var meaning: String {
    switch self {
    case .bytes: "Size of the prefix's keys and values"
    case .keys: "Number of keys with the prefix"
    case .rate: "Requests per second on each member"
    case .readRate: "Bytes read per second on each member"
    case .writeRate: "Bytes written per second on each member"
    case .watches: "Open watches on each member"
    case .leases: "Number of leases"
    }
  }
}

/// The maximums of one limit. A resource that is absent is unlimited.
package typealias LimitValues = [LimitResource: Int64]

extension LimitValues {
  /// In the order of a file.
  var ordered: [(resource: LimitResource, value: Int64)] {
    LimitResource.allCases.compactMap { resource in self[resource].map { (resource, $0) } }
  }

  /// Each resource with its value as a file has it.
  var texts: [(name: String, value: String)] {
    ordered.map { ($0.rawValue, $0.isSize ? ByteCount.exactText($1) : "\($1)") }
  }
}
