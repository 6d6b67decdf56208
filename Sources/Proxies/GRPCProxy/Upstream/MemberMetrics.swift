import MartletBase
import MartletRPC
import NIOCore
import Synchronization

/// Fetches the /metrics page of a member behind the proxy. Thread-safe.
final class MemberMetrics: Sendable {
  private static let connectTimeout = TimeAmount.seconds(3)
  private static let timeout = TimeAmount.seconds(10)
  /// The maximum number of requests in flight. Each holds a connection and a page.
  private static let requestsMax = 16
  /// etcd's members export the proxy's metrics too, with the value 0.
  private static let proxyPrefixes = ["", "# HELP ", "# TYPE "].map {
    Array("\($0)etcd_grpc_proxy_".utf8)
  }

  private let requestCount = Atomic(0)

  /// The page of the first endpoint that responds, without the metrics of a proxy; empty when that endpoint does not
  /// serve metrics.
  func page(of upstream: Upstream) async throws(RPCStatus) -> [UInt8] {
    defer { requestCount.subtract(1, ordering: .relaxed) }
    guard requestCount.add(1, ordering: .relaxed).newValue <= Self.requestsMax else {
      throw .unavailable("too many requests for metrics are in flight")
    }
    let endpoints = (try? await upstream.eventLoop.submit { upstream.endpoints }.get()) ?? []
    var failures: [String] = []
    for endpoint in endpoints where !Task.isCancelled {
      do {
        let page = try await PageRequest("/metrics", at: endpoint.address).send(
          on: upstream.eventLoop,
          connectTimeout: Self.connectTimeout,
          timeout: Self.timeout
        ) { try endpoint.pageSetup?($0) }
        return Self.withoutProxyMetrics(page ?? [])
      } catch {
        failures.append("\(endpoint.address): \(ConnectionFault(error))")
      }
    }
    throw .unavailable("cannot fetch the metrics of a member: \(failures.joined(separator: "; "))")
  }

  private static func withoutProxyMetrics(_ page: [UInt8]) -> [UInt8] {
    let lineEnd = UInt8(ascii: "\n")
    var kept: [UInt8] = []
    for line in page.split(separator: lineEnd) {
      if proxyPrefixes.contains(where: { line.starts(with: $0) }) { continue }
      kept += line
      kept.append(lineEnd)
    }
    return kept
  }
}
