/// Finds the client endpoints of a cluster by the SRV records of a domain:
/// `_etcd-client-ssl._tcp.<domain>` for https, and `_etcd-client._tcp.<domain>` for http.
package enum ClientServices {
  package struct Endpoint: Hashable, Sendable {
    package let isSecure: Bool
    package let record: ServiceRecord

    package init(isSecure: Bool, record: ServiceRecord) {
      self.isSecure = isSecure
      self.record = record
    }

    package var url: String {
      "\(isSecure ? "https" : "http")://\(record.target):\(record.port)"
    }
  }

  /// The domain has no SRV records for either service. `description` is a message for the operator.
  package struct NothingFound: Error, CustomStringConvertible {
    package let description: String
  }

  /// The endpoints of the domain, those with https first. `serviceName` is the value of
  /// --discovery-srv-name; for `server` see `ServiceLookup.records`.
  ///
  /// Throws `NothingFound`.
  package static func endpoints(
    of domain: String,
    serviceName: String = "",
    server: String = ""
  ) async throws -> [Endpoint] {
    let suffix = serviceName.isEmpty ? "" : "-\(serviceName)"
    var endpoints: [Endpoint] = []
    var failures: [String] = []
    for (service, isSecure) in [("etcd-client-ssl", true), ("etcd-client", false)] {
      let name = "_\(service)\(suffix)._tcp.\(domain)"
      do {
        let records = try await ServiceLookup.records(of: name, server: server)
        endpoints += records.map { Endpoint(isSecure: isSecure, record: $0) }
      } catch {
        failures.append("lookup \(name): \(error)")
      }
    }
    guard !endpoints.isEmpty else {
      throw NothingFound(description: "dns lookup errors: " + failures.joined(separator: " and "))
    }
    return endpoints
  }
}
