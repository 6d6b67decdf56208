package import MartletConfiguration
import MartletDiscovery
import MartletMember
package import MartletMembership
import NIOCore

/// Finds the founding members by SRV records: `_etcd-server-ssl._tcp.<domain>` for https, and
/// `_etcd-server._tcp.<domain>` for http.
package struct ServiceDiscovery {
  private let source: ServerConfiguration
  private let advertisePeerURLs: [ServerURL]

  package init(source: ServerConfiguration, advertisePeerURLs: [ServerURL]) {
    self.source = source
    self.advertisePeerURLs = advertisePeerURLs
  }

  /// The founders, in the syntax of `--initial-cluster`. SRV records have no member names, so this
  /// member's own URL gets its name, and the others are numbered.
  package func initialCluster() async throws -> String {
    let suffix = source.discoverySRVName.isEmpty ? "" : "-\(source.discoverySRVName)"
    var urls: [ServerURL] = []
    var failures: [String] = []
    for (service, scheme) in [("etcd-server-ssl", "https"), ("etcd-server", "http")] {
      let name = "_\(service)\(suffix)._tcp.\(source.discoverySRV)"
      do {
        let records = try await ServiceLookup.records(of: name, server: source.discoveryResolver)
        urls += try records.map { try ServerURL("\(scheme)://\($0.target):\($0.port)") }
      } catch {
        failures.append("\(error)")
      }
    }
    var parts: [String] = []
    var hasSelf = false
    for url in urls where !isOtherScheme(url, of: urls) {
      let isSelf = advertisePeerURLs.contains { PeerURLs.areEqual([$0], [url]) }
      hasSelf = hasSelf || isSelf
      parts.append("\(isSelf ? source.name : otherName(parts.count))=\(url)")
    }
    guard !parts.isEmpty else {
      throw StartError.failed(
        "--discovery-srv: error querying DNS SRV records of \(source.discoverySRV): "
          + failures.joined(separator: "; ")
      )
    }
    guard hasSelf else {
      throw StartError.failed(
        "--discovery-srv: the SRV records of \(source.discoverySRV) do not name this member; they "
          + "name \(parts.joined(separator: ","))"
      )
    }
    return parts.joined(separator: ",")
  }

  /// Records of both kinds for one host and port describe one member, which is taken to have the same scheme as this one.
  private func isOtherScheme(_ url: ServerURL, of urls: [ServerURL]) -> Bool {
    url.isSecure != advertisePeerURLs.contains(where: \.isSecure)
      && urls.contains { $0.host == url.host && $0.port == url.port && $0.isSecure != url.isSecure }
  }

  /// A name for another founder, of which the records have only the address. Members tell their real names once
  /// they run.
  private func otherName(_ number: Int) -> String {
    "\(number)" == source.name ? "\(number)-other" : "\(number)"
  }
}
