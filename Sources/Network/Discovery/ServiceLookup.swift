import CMartletResolver
import Dispatch
import MartletBase

/// Why a lookup failed. `description` is a message for the operator.
package enum ServiceLookupError: Error, Hashable, CustomStringConvertible {
  case badName(String)
  case badServer(String)
  case noSuchName(String)
  case malformed
  case noAnswer

  package var description: String {
    switch self {
    case .badName(let name):
      "\(name.debugDescription) is not a valid domain name, or the name server rejected the query"
    case .badServer(let server): "the name server \(server.debugDescription) is not an IP address"
    case .noSuchName(let name): "no SRV records found for \(name)"
    case .malformed: "the DNS response is malformed"
    case .noAnswer: "the name servers do not respond, or report a failure"
    }
  }
}

/// Looks up SRV and PTR records with libresolv, which follows resolv.conf(5) and repeats a query over TCP when
/// the response is truncated.
package enum ServiceLookup {
  /// The SRV records of a name. `server` is a name server as `address:port` or `address`; when it is empty, the
  /// system's servers and search domains are used. `timeout` is necessary because glibc has none for TCP.
  package static func records(
    of name: String,
    server: String,
    timeout: Duration = .seconds(120)
  ) async throws(ServiceLookupError) -> [ServiceRecord] {
    let outcome = OneShot<Result<[ServiceRecord], ServiceLookupError>>()
    // A serial queue gets its own thread, so this does not block those of Swift's tasks.
    DispatchQueue(label: "martlet-records").async {
      outcome.give(
        Result { () throws(ServiceLookupError) in try query(name, martlet_dns_service, server) }
      )
    }
    return try await withTimeout(timeout) { await outcome.wait(ifCancelled: .failure(.noAnswer)) }
      .get()
  }

  /// The names in all PTR records of an address of four or sixteen bytes. Blocks the thread.
  package static func names(
    of address: [UInt8],
    server: String = ""
  ) throws(ServiceLookupError) -> [String] {
    let labels: [String] =
      address.count == 4
      ? ["in-addr.arpa."] + address.map { String($0) }
      : ["ip6.arpa."] + Hex.encode(address).map { String($0) }
    let name: String = labels.reversed().joined(separator: ".")
    return try query(name, martlet_dns_pointer, server).map(\.target)
  }

  private static func query(
    _ name: String,
    _ type: martlet_dns_type,
    _ server: String
  ) throws(ServiceLookupError) -> [ServiceRecord] {
    // The C library would truncate the name at a zero byte.
    guard !name.utf8.contains(0) else { throw .badName(name) }
    // An IPv6 address without brackets has no port.
    let address: HostAndPort? = HostAndPort(server[...])
    let host: String = address.map { String($0.host) } ?? server
    guard let port = UInt16(address?.port ?? "53"), host.isEmpty == server.isEmpty else {
      throw .badServer(server)
    }
    let append: martlet_dns_handler = { records, priority, weight, port, target in
      guard let records, let target = target.map({ String(cString: $0) }) else { return }
      records.assumingMemoryBound(to: [ServiceRecord].self).pointee
        .append(ServiceRecord(priority: priority, weight: weight, port: port, target: target))
    }
    var records: [ServiceRecord] = []
    let status: martlet_dns_status = withUnsafeMutablePointer(to: &records) {
      martlet_dns_query(name, type, host, String(port), append, $0)
    }
    switch status {
    case martlet_dns_answered: return records
    case martlet_dns_not_found: throw .noSuchName(name)
    case martlet_dns_invalid_query: throw .badName(name)
    case martlet_dns_invalid_server: throw .badServer(server)
    case martlet_dns_malformed: throw .malformed
    default: throw .noAnswer
    }
  }
}
