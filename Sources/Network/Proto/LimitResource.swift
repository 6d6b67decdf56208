/// One value of a limit. The raw value is its name in flags, files and metrics.
package enum LimitResource: String, CaseIterable, Sendable {
  case bytes, keys, rate, watches
  case readRate = "read-rate"
  case writeRate = "write-rate"
  case leases

  /// Whether it counts bytes.
  package var isSize: Bool { self == .bytes || self == .readRate || self == .writeRate }

  package var isPerSecond: Bool { self == .rate || self == .readRate || self == .writeRate }

  fileprivate var paths:
    (max: WritableKeyPath<Martletpb.Limit, Int64>, used: WritableKeyPath<Martletpb.LimitUse, Int64>)
  {
    switch self {
    case .bytes: (\.bytes, \.bytes)
    case .keys: (\.keys, \.keys)
    case .rate: (\.rate, \.rate)
    case .watches: (\.watches, \.watches)
    case .readRate: (\.readRate, \.readRate)
    case .writeRate: (\.writeRate, \.writeRate)
    case .leases: (\.leases, \.leases)
    }
  }
}

extension Martletpb.Limit.Subject {
  /// `prefix`, `user` or `role`.
  package var noun: String { self == .user ? "user" : self == .role ? "role" : "prefix" }

  /// The values that a limit of this subject can have.
  package var resources: [LimitResource] {
    self == .prefix ? [.bytes, .keys] : [.rate, .watches, .readRate, .writeRate, .leases]
  }
}

extension Martletpb.Limit {
  package subscript(resource: LimitResource) -> Int64 {
    get { self[keyPath: resource.paths.max] }
    set { self[keyPath: resource.paths.max] = newValue }
  }
}

extension Martletpb.LimitUse {
  package subscript(resource: LimitResource) -> Int64 {
    get { self[keyPath: resource.paths.used] }
    set { self[keyPath: resource.paths.used] = newValue }
  }
}

extension Martletpb.SetLimitResponse {
  /// Describes a value of `change` that the member has ignored, as one of an earlier release does; nil if there is none.
  package func omission(of change: Martletpb.Limit) -> String? {
    let ignored: LimitResource? = LimitResource.allCases.first {
      change[$0] > 0 && limit?[$0] != change[$0]
    }
    return ignored.map { "the limit of \($0.rawValue) was not set: upgrade all members first" }
  }
}
