import MartletBase
import MartletRPC
import MartletRPCServer
import Tracing

/// Makes a span for every sampled gRPC call, and an `OperationSpan` inside it. The parent is the caller's span, from
/// the metadata (mostly as W3C's `traceparent`). Confined to one event loop.
final class RequestTracer: CallTracer {
  private final class Handle {
    let path: String
    let span: any Span
    var operation: (any Span)?

    init(path: String, span: any Span) {
      self.path = path
      self.span = span
    }
  }

  private struct MetadataExtractor: Extractor {
    func extract(key: String, from carrier: [String: String]) -> String? {
      carrier[key.lowercased()]
    }
  }

  /// Metadata that is hidden from the tracer, because it holds credentials.
  private static let secrets: Set<String> = ["token", "authorization"]

  private let tracer: any Tracer
  /// That of the member's own tracer. It is asked first, so that a call that is not sampled allocates nothing.
  private let sampler: TraceSampler?
  private var generator = SeededGenerator(seed: .random(in: 0 ... .max))

  init(_ tracer: any Tracer) {
    self.tracer = tracer
    sampler = (tracer as? OTLPTracer)?.sampler
  }

  func callStarted(_ call: ServerCall, _ method: MethodInfo) -> AnyObject? {
    guard let context = parentContext(of: call) else { return nil }
    let name = String(method.path.dropFirst())
    let parts = name.split(separator: "/", maxSplits: 1).map(String.init)
    let span: any Span = tracer.startSpan(name, context: context, ofKind: .server)
    span.updateAttributes { attributes in
      attributes["rpc.system"] = "grpc"
      attributes["rpc.service"] = parts.first ?? ""
      attributes["rpc.method"] = parts.last ?? ""
      attributes["network.peer.address"] = call.peerAddress
      if let peer = HostAndPort(call.peerAddress[...]), let port = peer.portNumber {
        attributes["net.sock.peer.addr"] = String(peer.host)
        attributes["net.sock.peer.port"] = Int64(port)
      }
    }
    return Handle(path: method.path, span: span)
  }

  func callReceived(_ handle: AnyObject, _ message: UnsafeRawBufferPointer) {
    // The service reports a malformed request.
    guard let handle = handle as? Handle, handle.operation == nil, handle.span.isRecording,
      let operation = try? OperationSpan.of(handle.path, request: message)
    else { return }
    let span: any Span = tracer.startSpan(operation.name, context: handle.span.context)
    span.updateAttributes { $0.merge(operation.attributes) }
    handle.operation = span
  }

  func callEnded(_ handle: AnyObject, _ code: RPCCode) {
    guard let handle = handle as? Handle else { return }
    handle.operation?.end()
    let span = handle.span
    span.updateAttributes { $0["rpc.grpc.status_code"] = Int64(code.rawValue) }
    if Self.isServerFault(code) { span.setStatus(SpanStatus(code: .error, message: code.name)) }
    span.end()
  }

  /// Nil if the call is not sampled.
  private func parentContext(of call: ServerCall) -> InstrumentationContext? {
    guard let sampler else {
      var context = InstrumentationContext.topLevel
      let carrier = Dictionary(
        call.headers.filter { !Self.secrets.contains($0.name) }.map { ($0.name, $0.value) }
      ) { first, _ in first }
      tracer.extract(carrier, into: &context, using: MetadataExtractor())
      return context
    }
    let caller = call.withHeader(named: "traceparent") {
      $0.flatMap(TraceContext.init(traceparent:))
    }
    guard var parent = sampler.sample(caller, using: &generator) else { return nil }
    if caller != nil { parent.adopt(tracestate: call.header(named: "tracestate")) }
    var context = InstrumentationContext.topLevel
    context.trace = parent
    return context
  }

  /// The codes that OpenTelemetry's conventions count as errors of a server.
  private static func isServerFault(_ code: RPCCode) -> Bool {
    switch code {
    case .unknown, .deadlineExceeded, .unimplemented, .internal, .unavailable, .dataLoss: true
    default: false
    }
  }
}
