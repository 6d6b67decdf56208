import MartletJSON
import MartletPrometheus
import MartletProto
import MartletRPC
import MartletRPCServer
import NIOCore

/// The plain HTTP endpoints /metrics and /health. /metrics has the metrics of a member and those of the proxy,
/// /proxy/metrics only the latter.
struct ProxyEndpoints: HTTPHandler {
  private static let healthTimeout = TimeAmount.seconds(5)

  let proxy: ProxyLoop
  let memberMetrics = MemberMetrics()

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    guard request.method == "GET" || request.method == "HEAD" else {
      return HTTPResponse(status: 405, text: "Method Not Allowed\n")
    }
    switch request.path {
    case "/metrics":
      do throws(RPCStatus) {
        return await metrics(after: try await memberMetrics.page(of: proxy.upstream))
      } catch {
        return HTTPResponse(status: 500, text: error.message + "\n")
      }
    case "/proxy/metrics": return await metrics(after: [])
    case "/health", "/proxy/health": return await health()
    default: return HTTPResponse(status: 404, text: "404 page not found\n")
    }
  }

  private func metrics(after memberPage: [UInt8]) async -> HTTPResponse {
    let families = try? await proxy.upstream.eventLoop.submit { proxy.metrics }.get()
    let own = Exposition.text(families ?? [])
    return HTTPResponse(
      status: 200,
      headers: [("content-type", Exposition.contentType)],
      body: .bytes(memberPage + Array(own.utf8))
    )
  }

  /// Checks that a server serves a linearizable read. The proxy may have no user, so an error about its identity or
  /// permissions also passes; `hasleader` makes a server without a leader fail before it checks these.
  private func health() async -> HTTPResponse {
    var reason = ""
    do {
      let _: Etcdserverpb.RangeResponse = try await proxy.upstream.unary(
        "/etcdserverpb.KV/Range",
        Etcdserverpb.RangeRequest(key: [UInt8(ascii: "a")], limit: 1, keysOnly: true),
        metadata: [("hasleader", "true")],
        timeout: Self.healthTimeout
      )
    } catch {
      let code = (error as? RPCError)?.code
      if code != .permissionDenied, code != .invalidArgument { reason = "GET ERROR:\(error)" }
    }
    let json: JSONValue = ["health": .string("\(reason.isEmpty)"), "reason": .string(reason)]
    return HTTPResponse(
      status: reason.isEmpty ? 200 : 503,
      text: json.text(.numericWhiteSpace),
      contentType: "application/json"
    )
  }
}

extension ProxyLoop {
  /// The proxy's metrics, with the same names as in etcd. Must be called on the event loop.
  var metrics: [MetricFamily] {
    upstream.eventLoop.assertInEventLoop()
    let sharing = max(watches.watcherCount - watches.upstreamCount, 0)
    return [
      MetricFamily(
        MetricDefinition(
          "etcd_grpc_proxy_watchers_coalescing_total",
          .gauge,
          "Total number of current watchers coalescing"
        ),
        Double(sharing)
      ),
      MetricFamily(
        MetricDefinition(
          "etcd_grpc_proxy_events_coalescing_total",
          .counter,
          "Total number of events coalescing"
        ),
        Double(watches.counters.eventsCoalesced)
      ),
      MetricFamily(
        MetricDefinition(
          "etcd_grpc_proxy_cache_keys_total",
          .gauge,
          "Total number of keys/ranges cached"
        ),
        Double(cache.count)
      ),
      MetricFamily(
        MetricDefinition("etcd_grpc_proxy_cache_hits_total", .gauge, "Total number of cache hits"),
        Double(cache.hits)
      ),
      MetricFamily(
        MetricDefinition(
          "etcd_grpc_proxy_cache_misses_total",
          .gauge,
          "Total number of cache misses"
        ),
        Double(cache.misses)
      ),
    ]
  }
}
