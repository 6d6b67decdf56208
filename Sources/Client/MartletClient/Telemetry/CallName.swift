/// A method of the API, as traces and metrics show it: `etcdserverpb.KV/Put`. The text is built
/// only when it is used.
struct CallName: Hashable, Sendable, ExpressibleByStringLiteral {
  private let literal: StaticString

  /// `literal`: the service without its package, and the method: `KV/Put`.
  init(stringLiteral literal: StaticString) {
    self.literal = literal
  }

  var text: String { "\(package).\(literal)" }
  var service: String { "\(package).\(parts.first ?? "")" }
  var method: String { parts.last ?? "" }

  private var parts: [String] { "\(literal)".split(separator: "/").map(String.init) }

  private var package: String {
    switch parts.first {
    case "Lock": "v3lockpb"
    case "Election": "v3electionpb"
    case "Enrollment", "History", "Integrity", "Limits", "Load", "Members", "Reports", "Standby":
      "martletpb"
    case "Credentials", "Mismatches", "Passwords", "Settings": "martletpb"
    default: "etcdserverpb"
    }
  }

  static func == (left: CallName, right: CallName) -> Bool {
    "\(left.literal)" == "\(right.literal)"
  }

  func hash(into hasher: inout Hasher) {
    hasher.combine("\(literal)")
  }
}
