import Dispatch

/// Looks up SRV and PTR records with the settings of resolv.conf(5). When a server does not answer, or returns
/// an error other than an unknown name, the next one is asked. Servers are reached over IPv4 or IPv6,
/// and over TCP when the answer does not fit a datagram.
package enum ServiceLookup {
  /// The SRV records of a name. `server` is a name server as `address:port`; when it is empty, the
  /// system's settings are used.
  ///
  /// Throws `ServiceLookupError`.
  package static func records(
    of name: String,
    server: String
  ) async throws -> [ServiceRecord] {
    var configuration: ResolverConfiguration?
    if !server.isEmpty {
      guard let server = NameServer(server) else {
        throw ServiceLookupError.noAnswer(server: server)
      }
      configuration = ResolverConfiguration()
      configuration?.servers = [server]
    }
    return try await withCheckedThrowingContinuation { [configuration] continuation in
      // A serial queue gets its own thread, so this does not block those of Swift's tasks.
      DispatchQueue(label: "martlet-records").async {
        continuation.resume(with: Result { try records(of: name, configuration ?? .system()) })
      }
    }
  }

  /// Blocks the thread. When the look-up of one candidate name fails for any reason, the next one is
  /// tried, because a search domain may have no working server.
  package static func records(
    of name: String,
    _ configuration: ResolverConfiguration
  ) throws(ServiceLookupError) -> [ServiceRecord] {
    var failure: ServiceLookupError?
    for candidate in configuration.candidates(name) {
      do throws(ServiceLookupError) {
        return try answer(candidate, .service, configuration)
      } catch .noSuchName {
        continue
      } catch {
        failure = failure ?? error
      }
    }
    throw failure ?? .noSuchName(name)
  }

  /// The names in all PTR records of an address of four or sixteen bytes. Blocks the thread.
  package static func names(of address: [UInt8]) throws(ServiceLookupError) -> [String] {
    let labels: [String] =
      address.count == 4
      ? ["in-addr.arpa"] + address.map { String($0) }
      : ["ip6.arpa"] + address.flatMap { [$0 >> 4, $0 & 15] }.map { String($0, radix: 16) }
    return try answer(labels.reversed().joined(separator: "."), .pointer, .system()).map(\.target)
  }

  private static func answer(
    _ name: String,
    _ type: ServiceQuestion.RecordType,
    _ configuration: ResolverConfiguration
  ) throws(ServiceLookupError) -> [ServiceRecord] {
    let question = try ServiceQuestion(name: name, number: .random(in: 0 ... .max), type: type)
    var failures: [ServiceLookupError] = []
    for _ in 0..<configuration.attempts {
      for server in configuration.servers {
        do throws(ServiceLookupError) {
          return try server.ask(question, timeoutSeconds: configuration.timeoutSeconds)
        } catch {
          if case .noSuchName = error { throw error }
          failures.append(error)
        }
      }
    }
    // An error that a server returned is more useful than the fact that another one did not answer.
    let spoken = failures.first { if case .noAnswer = $0 { false } else { true } }
    throw spoken ?? failures.first ?? .noAnswer(server: "(none configured)")
  }
}
