import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// The Load service of one event loop.
final class LoadReportService: LoadService {
  private let loop: RequestLoop
  private let reporter: LoadReporter

  init(loop: RequestLoop, _ reporter: LoadReporter) {
    self.loop = loop
    self.reporter = reporter
  }

  /// A collection ends by its own timeout.
  func callCancelled(_ call: ServerCall) {}

  func top(_ request: IncomingMessage<Martletpb.TopRequest.View>, _ call: ServerCall) {
    let request = Martletpb.TopRequest(request.view)
    respond(to: call) { [reporter, shared = loop.shared] () async throws(RPCStatus) in
      try await reporter.clusterTop(request, shared)
    }
  }

  func slow(_ request: IncomingMessage<Martletpb.SlowRequest.View>, _ call: ServerCall) {
    let request = Martletpb.SlowRequest(request.view)
    respond(to: call) { [reporter, shared = loop.shared] () async throws(RPCStatus) in
      try await reporter.clusterSlow(request, shared)
    }
  }

  private func respond<Response: Message>(
    to call: ServerCall,
    _ collect: @escaping @Sendable () async throws(RPCStatus) -> Response
  ) {
    let refusal = reporter.submit { [calls = loop.calls, id = call.id] in
      do throws(RPCStatus) {
        let response = try await collect()
        // Cancelled calls would make the peers appear to be down.
        guard !Task.isCancelled else { throw RPCStatus(.serverStopped) }
        calls.respond(id, response)
      } catch {
        calls.finishCall(id, error)
      }
    }
    if let refusal { call.finish(RPCStatus(refusal)) }
  }
}
