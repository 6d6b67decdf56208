import MartletDiscovery

extension ClientConfiguration {
  /// Discovers endpoints from a domain's SRV records: `_etcd-client-ssl._tcp` for `https`, then
  /// `_etcd-client._tcp` for `http`, each in order of priority. DNS records are not authenticated,
  /// so verify the servers with TLS. A client with TLS settings accepts only the `https` endpoints.
  ///
  /// `serviceName` distinguishes several clusters of one domain: `_etcd-client-NAME._tcp`.
  /// `nameServer` is `address:port`, or nil for the system's.
  ///
  /// Throws code `unavailable` when there are no such records, or no name server responds.
  public static func discoverEndpoints(
    of domain: String,
    serviceName: String? = nil,
    nameServer: String? = nil
  ) async throws(ClientError) -> [String] {
    let suffix = (serviceName ?? "").isEmpty ? "" : "-\(serviceName ?? "")"
    var endpoints: [String] = []
    var reason: (any Error)?
    for (service, scheme) in [("etcd-client-ssl", "https"), ("etcd-client", "http")] {
      do {
        let name = "_\(service)\(suffix)._tcp.\(domain)"
        let records = try await ServiceLookup.records(of: name, server: nameServer ?? "")
        endpoints += records.sorted { $0.priority < $1.priority }
          .map { "\(scheme)://\($0.target):\($0.port)" }
      } catch {
        reason = error
      }
    }
    guard endpoints.isEmpty else { return endpoints }
    let text = reason.map { "\($0)" } ?? "no SRV records found for \(domain)"
    throw ClientError(.unavailable, text, outcome: .notDone)
  }
}
