import MartletBase

/// The address that spans are exported to.
package enum TraceCollector: Sendable {
  case host(String, port: Int)
  case unix(path: String)
}

extension ServerConfiguration {
  /// As in etcd, the settings are checked only if tracing is enabled.
  func checkTracing() throws(ConfigurationError) {
    guard enableDistributedTracing else { return }
    try Self.check(
      distributedTracingSamplingRate,
      in: 0...Bound.samplingRateMax,
      "distributed-tracing-sampling-rate"
    )
    _ = try traceCollector()
  }

  /// Parses `distributedTracingAddress`, which etcd takes as a gRPC target.
  package func traceCollector() throws(ConfigurationError) -> TraceCollector {
    let text = distributedTracingAddress
    func rest(after prefixes: String...) -> Substring? {
      prefixes.first { text.hasPrefix($0) }.map { text.dropFirst($0.count) }
    }
    if let path = rest(after: "unix://", "unix:"), !path.isEmpty {
      return .unix(path: String(path))
    }
    guard let address = HostAndPort(rest(after: "dns:///", "http://") ?? text[...]),
      let port = address.portNumber, port != 0, !address.host.contains("@")
    else {
      throw .invalid(
        "--distributed-tracing-address must be host:port or unix:path "
          + "(got \"\(URLCredentials.masked(text))\")."
      )
    }
    return .host(address.host.isEmpty ? "localhost" : String(address.host), port: Int(port))
  }
}
