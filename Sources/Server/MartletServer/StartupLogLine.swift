import Logging
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletReplica

/// The fields of the log lines that end a start.
enum StartupLogLine {
  /// The member's name and client URLs, as the cluster lists them.
  static func publishedFields(_ member: LocalMember) -> Logger.Metadata {
    let own = member.status.memberList[member.memberID]
    let urls: String = own?.clientURLs.joined(separator: " ") ?? ""
    return [
      "local-member-id": "\(member.memberID)", "cluster-id": "\(member.clusterID)",
      "local-member-attributes": "{Name:\(own?.name ?? "") ClientURLs:[\(urls)]}",
    ]
  }

  /// The identity, the addresses and the storage of a member that serves.
  static func fields(
    _ configuration: ResolvedConfiguration,
    _ member: LocalMember,
    bound: ClientListeners.Bound
  ) -> Logger.Metadata {
    let listeners = configuration.clientListeners
    let secure = listeners.count { $0.isSecure }
    var fields: Logger.Metadata = [
      "martlet": .string(Version.martlet),
      "etcd": .string(Version.etcdCompatible),
      "name": .string(configuration.source.name),
      "member": .string("\(member.memberID)"),
      "cluster": .string("\(member.clusterID)"),
      "peers": .string(bound.peers.joined(separator: ",")),
      "clients": .string(bound.client.joined(separator: ",")),
      "advertised": .string(
        configuration.advertiseClientURLs.map(\.description).joined(separator: ",")
      ),
      "data": .string(configuration.dataDirectoryPath),
      "tls": .string(secure == 0 ? "off" : secure == listeners.count ? "on" : "on some"),
      "quota": .string(member.quota.bytesMax.map(bytes) ?? "none"),
    ]
    if !bound.http.isEmpty { fields["http"] = .string(bound.http.joined(separator: ",")) }
    if !bound.metrics.isEmpty { fields["metrics"] = .string(bound.metrics.joined(separator: ",")) }
    return fields
  }

  /// A size for people to read, in the largest unit that divides it.
  private static func bytes(_ count: Int) -> String {
    for (unit, shift) in [("GiB", 30), ("MiB", 20), ("KiB", 10)]
    where count >= 1 << shift && count % (1 << shift) == 0 {
      return "\(count >> shift) \(unit)"
    }
    return "\(count) B"
  }
}
