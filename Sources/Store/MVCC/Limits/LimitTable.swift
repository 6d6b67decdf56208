import MartletBase
import MartletInternalProto
package import MartletProto

/// The limits of prefixes, users and roles, as the cluster replicates them.
package struct LimitTable: Equatable, Sendable {
  /// The metadata key of the table, which exists while there is a limit.
  package static let metadataKey = "replica.limits"
  package static let countMax = 1000
  package static let nameBytesMax = 512
  /// Requests per second. The interval between two requests must be at least a nanosecond.
  package static let rateMax: Int64 = 1_000_000_000
  /// The value in a change that keeps the current one.
  package static let unchanged: Int64 = -1

  /// Prefixes, then users, then roles, each in the order of their names.
  package private(set) var limits: [Martletpb.Limit] = []
  /// Whether any limit has `leases`.
  package private(set) var limitsLeases: Bool = false

  package init() {}

  /// Returns nil unless the bytes are a table that `set` can produce.
  package init?(decoding bytes: [UInt8]) {
    guard let stored = try? Martletpb.LimitTable(decoding: bytes).limits else { return nil }
    for limit in stored {
      guard limit.problem == nil, set(limit) != nil else { return nil }
    }
  }

  /// Nil for an empty table.
  package func encoded() -> [UInt8]? {
    limits.isEmpty ? nil : Martletpb.LimitTable(limits: limits).encoded()
  }

  /// The limit that has the subject and name of `other`.
  package func limit(like other: Martletpb.Limit) -> Martletpb.Limit? {
    let place = place(of: other)
    return place.exists ? limits[place.position] : nil
  }

  /// The limits that apply to a user who has `roles`.
  package func limits(ofUser name: [UInt8], roles: [[UInt8]]) -> [Martletpb.Limit] {
    let subjects: [Martletpb.Limit] =
      [.init(subject: .user, name: name)] + roles.map { .init(subject: .role, name: $0) }
    return subjects.compactMap { limit(like: $0) }
  }

  /// The table without the limits and values that `isOfLevel9`.
  package var atLevel8: LimitTable {
    var table = LimitTable()
    table.limits = limits.map(\.atLevel8).filter(\.restricts)
    return table
  }

  /// Applies a change that has no `problem`, and returns the resulting limit. One without any value is removed.
  /// Returns nil, and changes nothing, if the table is full.
  package mutating func set(_ change: Martletpb.Limit) -> Martletpb.Limit? {
    let (position, exists) = place(of: change)
    var limit =
      exists ? limits[position] : Martletpb.Limit(subject: change.subject, name: change.name)
    for resource in LimitResource.allCases where change[resource] != Self.unchanged {
      limit[resource] = change[resource]
    }
    switch (exists, limit.restricts) {
    case (true, true): limits[position] = limit
    case (true, false): limits.remove(at: position)
    case (false, true):
      guard limits.count < Self.countMax else { return nil }
      limits.insert(limit, at: position)
    case (false, false): break
    }
    limitsLeases = limit.leases > 0 || (limitsLeases && limits.contains { $0.leases > 0 })
    return limit
  }

  private func place(of limit: Martletpb.Limit) -> (position: Int, exists: Bool) {
    var low = 0
    var high = limits.count
    while low < high {
      let middle = (low + high) / 2
      if limits[middle].precedes(limit) { low = middle + 1 } else { high = middle }
    }
    return (low, low < limits.count && !limit.precedes(limits[low]))
  }
}

extension Martletpb.Limit {
  /// Whether any of the values is set.
  package var restricts: Bool { LimitResource.allCases.contains { self[$0] > 0 } }

  /// Whether the subject or a value is one that feature level 8 lacks.
  package var isOfLevel9: Bool { subject == .role || max(readRate, writeRate, leases) > 0 }

  fileprivate var atLevel8: Self {
    guard subject != .role else { return Self() }
    return Self(
      subject: subject,
      name: name,
      bytes: bytes,
      keys: keys,
      rate: rate,
      watches: watches
    )
  }

  /// Why this is not a valid change; nil if it is. Members check it when they apply the change, so the rules must stay.
  package var problem: String? {
    if name.count > LimitTable.nameBytesMax {
      return "the prefix or name is longer than \(LimitTable.nameBytesMax) bytes"
    }
    if LimitResource.allCases.contains(where: { self[$0] < LimitTable.unchanged }) {
      return "a value is negative"
    }
    guard [.prefix, .user, .role].contains(subject) else {
      return "the subject is not a prefix, a user or a role"
    }
    if subject != .prefix, name.isEmpty { return "the \(subject.noun) name is empty" }
    if rate > LimitTable.rateMax { return "the rate is higher than \(LimitTable.rateMax)" }
    let foreign: LimitResource? = LimitResource.allCases.first {
      self[$0] > 0 && !subject.resources.contains($0)
    }
    return foreign.map { "a \(subject.noun) cannot have a limit of \($0.rawValue)" }
  }

  /// The name in errors and metrics, such as `prefix:/jobs/` or `user:alice`. Bytes other than printable ASCII, and
  /// backslashes, are written as `\xNN`.
  package var label: String {
    var text: String = subject.noun + ":"
    for byte in name {
      if (0x20..<0x7f).contains(byte), byte != UInt8(ascii: "\\") {
        text.unicodeScalars.append(Unicode.Scalar(byte))
      } else {
        text += "\\x" + Hex.encode(byte)
      }
    }
    return text
  }

  /// The beginning of a rejection's details, such as `role:shop allows 10 leases`.
  package func allowance(of resource: LimitResource) -> String {
    let (one, many): (String, String) =
      switch resource {
      case .bytes: ("byte", "bytes")
      case .keys: ("key", "keys")
      case .rate: ("request", "requests")
      case .watches: ("watch", "watches")
      case .readRate: ("byte read", "bytes read")
      case .writeRate: ("byte written", "bytes written")
      case .leases: ("lease", "leases")
      }
    return "\(label) allows \(self[resource]) \(self[resource] == 1 ? one : many)"
  }

  fileprivate func precedes(_ other: Self) -> Bool {
    subject == other.subject
      ? name.lexicographicallyPrecedes(other.name) : subject.rawValue < other.subject.rawValue
  }
}
