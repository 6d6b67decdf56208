import MartletConfiguration
import MartletFlags
import MartletMembership
import MartletPodRules

/// The names of a pod and of the others in its StatefulSet.
struct PodIdentity: Sendable {
  let setName: String
  let ordinal: Int
  private let domain: String

  init(name: String, domain: String) throws {
    let digits: String = name.split(separator: "-").dropFirst().last.map { String($0) } ?? ""
    guard SetupFlags.isName(name), let ordinal = Int(digits), name.hasSuffix("-\(ordinal)"),
      ordinal < SetView.replicasMax
    else {
      throw FlagError(
        "--name: expected the name of a StatefulSet's pod with an ordinal from 0 to "
          + "\(SetView.replicasMax - 1), found \(name.debugDescription)."
      )
    }
    setName = String(name.dropLast(digits.count + 1))
    self.ordinal = ordinal
    self.domain = try MemberAddress(domain, flag: "domain").host
  }

  var name: String { name(of: ordinal) }
  var host: String { host(of: ordinal) }
  var place: PodPlace { PodPlace(set: "\(setName).\(domain)", ordinal: ordinal) }

  func name(of ordinal: Int) -> String { "\(setName)-\(ordinal)" }
  func host(of ordinal: Int) -> String { "\(name(of: ordinal)).\(domain)" }

  /// Nil for a member outside the StatefulSet. One that etcd has added has no name until it starts.
  func ordinal(of member: Member) -> Int? {
    let hosts: [String] = member.peerURLs.compactMap { try? ServerURL($0).host }
    let ordinals: Range<Int> = 0..<SetView.replicasMax
    // When a volume moves to another pod, the member's name changes before its URL.
    return ordinals.first { member.knownName == name(of: $0) }
      ?? ordinals.first { hosts.contains(host(of: $0)) }
  }
}
