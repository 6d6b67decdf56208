import MartletRPC
import MartletRPCServer

/// The caller of a call, identified by the metadata that is forwarded with it. Calls share an upstream
/// stream or a cached answer only when their identities are equal.
struct CallIdentity: Hashable {
  private struct Entry: Hashable {
    let name: String
    let value: String
  }

  private let entries: [Entry]

  /// The identity of the proxy's own calls, which have no metadata.
  init() { entries = [] }

  /// Leaves out the headers of distributed tracing, which differ between calls of the same caller.
  init(_ call: ServerCall) {
    entries = call.headers.filter { !Self.traces.contains($0.name) }
      .map { Entry(name: $0.name, value: $0.value) }
  }

  private static let traces: Set<String> = ["traceparent", "tracestate", "baggage"]

  var byteCount: Int { entries.reduce(0) { $0 + $1.name.utf8.count + $1.value.utf8.count } }

  var metadata: [(name: String, value: String)] { entries.map { ($0.name, $0.value) } }

  /// Whether the proxy replaces a stream that has ended, instead of ending those of its clients. A caller that requires a
  /// leader must learn of every interruption: the cluster may have none, or may have been restored.
  func resumes(after status: RPCStatus) -> Bool {
    CallRecovery(status.code).repeats(.call) && !entries.contains { $0.name == "hasleader" }
  }
}
