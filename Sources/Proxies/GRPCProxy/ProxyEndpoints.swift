import MartletPrometheus
import MartletProto
import MartletRPC
import NIOCore
import Synchronization

/// Gives the HTTP endpoints access to the proxy's event loop. It is made first and opened later,
/// because the endpoints must exist before the proxy does.
final class ProxyLoopReference: Sendable {
  private let inside = Mutex<(ProxyLoop, any EventLoop)?>(nil)

  func open(_ proxy: ProxyLoop, _ eventLoop: any EventLoop) {
    inside.withLock { $0 = (proxy, eventLoop) }
  }

  var upstream: Upstream? { inside.withLock { $0?.0.upstream } }

  func metrics() async -> [MetricFamily] {
    guard let (proxy, eventLoop) = inside.withLock({ $0 }) else { return [] }
    return (try? await eventLoop.submit { proxy.metrics }.get()) ?? []
  }
}

/// The plain HTTP endpoints /metrics and /health. /metrics has the metrics of a member and those of the proxy,
/// /proxy/metrics only the latter.
struct ProxyEndpoints: HTTPHandler {
  private static let healthTimeout = TimeAmount.seconds(5)

  let proxyLoop: ProxyLoopReference
  let memberMetrics = MemberMetrics()

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    guard request.method == "GET" || request.method == "HEAD" else {
      return HTTPResponse(status: 405, text: "Method Not Allowed\n")
    }
    switch request.path {
    case "/metrics":
      guard let upstream = proxyLoop.upstream else { return await metrics(after: []) }
      do throws(RPCStatus) {
        return await metrics(after: try await memberMetrics.page(of: upstream))
      } catch {
        return HTTPResponse(status: 500, text: error.message + "\n")
      }
    case "/proxy/metrics": return await metrics(after: [])
    case "/health", "/proxy/health": return await health()
    default: return HTTPResponse(status: 404, text: "404 page not found\n")
    }
  }

  private func metrics(after memberPage: [UInt8]) async -> HTTPResponse {
    let own = Exposition.text(await proxyLoop.metrics())
    return HTTPResponse(
      status: 200,
      headers: [("content-type", Exposition.contentType)],
      body: .bytes(memberPage + Array(own.utf8))
    )
  }

  /// Checks that a server serves a linearizable read. The proxy may have no user, so an error about its identity or
  /// permissions also passes; `hasleader` makes a server without a leader fail before it checks these.
  private func health() async -> HTTPResponse {
    var reason = "the proxy is starting"
    if let upstream = proxyLoop.upstream {
      do {
        let _: Etcdserverpb.RangeResponse = try await upstream.unary(
          "/etcdserverpb.KV/Range",
          Etcdserverpb.RangeRequest(key: [UInt8(ascii: "a")], limit: 1, keysOnly: true),
          metadata: [("hasleader", "true")],
          timeout: Self.healthTimeout
        )
        reason = ""
      } catch {
        let code = (error as? RPCError)?.code
        let isAnswer = code == .permissionDenied || code == .invalidArgument
        reason = isAnswer ? "" : "GET ERROR:\(error)"
      }
    }
    let text = #"{"health":"\#(reason.isEmpty)","reason":\#(JSONString.quoted(reason))}"#
    return HTTPResponse(
      status: reason.isEmpty ? 200 : 503,
      text: text,
      contentType: "application/json"
    )
  }
}

extension ProxyLoop {
  /// The proxy's metrics, with the same names as in etcd. Must be called on the event loop.
  var metrics: [MetricFamily] {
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
