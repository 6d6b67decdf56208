import MartletProto

// The conversions between the state and the API's messages.

extension Access {
  init(_ kind: Authpb.Permission.Kind) {
    self = kind == .read ? .read : kind == .write ? .write : .readWrite
  }

  var kind: Authpb.Permission.Kind { self == .read ? .read : self == .write ? .write : .readwrite }
}

extension LimitSubject {
  /// Nil for a subject of a later release.
  init?(_ limit: Martletpb.Limit) {
    guard let kind = Kind.allCases.first(where: { $0.subject == limit.subject }) else { return nil }
    self.init(kind: kind, name: Name(bytes: limit.name))
  }
}

extension Martletpb.Limit {
  init(_ subject: LimitSubject, _ values: LimitValues) {
    self.init(subject: subject.kind.subject, name: subject.name.bytes)
    for (resource, value) in values { self[resource] = value }
  }

  var values: LimitValues {
    let all: [(LimitResource, Int64)] = LimitResource.allCases.map { ($0, self[$0]) }
    return Dictionary(uniqueKeysWithValues: all).filter { $0.value > 0 }
  }
}
