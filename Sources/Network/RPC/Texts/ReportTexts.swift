package import MartletBase
package import MartletProto

// Facts that etcd or a released member reports only as a text.

extension Martletpb.ObservedMember {
  /// Why the observer cannot reach the member; nil if it can. Releases up to 0.5.0 send no kind.
  package var fault: ConnectionFault? {
    guard !failure.isEmpty else { return nil }
    guard failureKind.isEmpty else {
      return ConnectionFault(.init(rawValue: failureKind) ?? .other, failure)
    }
    var text: Substring = failure[...]
    if text.hasPrefix("connecting to "), let end = text.firstRange(of: " failed: ")?.upperBound {
      text = text[end...]
    }
    let signs: [(words: String, kind: ConnectionFault.Kind)] = [
      ("no response", .silent), ("the server closed the", .closed),
      ("unknown authority", .unknownAuthority), ("certificate", .tls), ("tls", .tls),
    ]
    let end: String.Index = text.firstRange(of: "; to trust it")?.lowerBound ?? text.endIndex
    return ConnectionFault(
      signs.first { text.lowercased().contains($0.words) }?.kind ?? .other,
      String(text[..<end]),
      advice: String(text[end...].dropFirst(2))
    )
  }
}

extension Martletpb.StandbyReport {
  /// Whether the standby cannot read its backup. Otherwise `failure` repeats `warning`, for the tools of earlier releases.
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
