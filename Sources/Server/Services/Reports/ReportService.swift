import MartletMember
import MartletProto
import MartletRPC

/// The Reports service of one event loop.
final class ReportService: ReportsService {
  private let calls: RPCServerLoop
  private let reporter: ClusterReporter

  init(loop: RequestLoop, _ reporter: ClusterReporter) {
    calls = loop.calls
    self.reporter = reporter
  }

  /// Other calls may wait for the same report, so its collection continues.
  func callCancelled(_ call: ServerCall) {}

  func clusterReport(
    _ request: IncomingMessage<Martletpb.ClusterReportRequest.View>,
    _ call: ServerCall
  ) {
    reporter.request { [calls, id = call.id] result in
      switch result {
      case .success(let response): calls.respond(id, response)
      case .failure(let error): calls.finishCall(id, RPCStatus(error))
      }
    }
  }
}
