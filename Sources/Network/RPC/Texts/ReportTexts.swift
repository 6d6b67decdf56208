package import MartletProto

// Facts that etcd or a member reports only as a text.

extension Martletpb.StandbyReport {
  /// Whether the standby cannot read its backup. Otherwise `failure` repeats `warning`.
  package var cannotRead: Bool { failure != warning }
}

extension Etcdserverpb.AlarmMember {
  /// Parses `memberID:123 alarm:NOSPACE`, one of `StatusResponse.errors`. The call that lists alarms would need a quorum.
  package init?(statusError text: String) {
    func value(_ prefix: String) -> Substring? {
      text.split(separator: " ").first { $0.hasPrefix(prefix) }?.dropFirst(prefix.count)
    }
    let types: [Substring: Etcdserverpb.AlarmType] = ["NOSPACE": .nospace, "CORRUPT": .corrupt]
    guard let type = value("alarm:").flatMap({ types[$0] }) else { return nil }
    self.init(memberID: value("memberID:").flatMap { UInt64($0) } ?? 0, alarm: type)
  }
}
