import MartletClient
import MartletKeyTools
import MartletProto

extension Connection {
  /// The first endpoint to respond with a status that is wanted. Asks all at once, so that one that is down causes an
  /// error only if no other one is wanted.
  func firstStatus(
    among endpoints: [String],
    where isWanted: (Etcdserverpb.StatusResponse) -> Bool
  ) async throws -> Printer.At<Etcdserverpb.StatusResponse>? {
    try await withThrowingTaskGroup(of: Printer.At<Etcdserverpb.StatusResponse>.self) { group in
      for endpoint in endpoints {
        group.addTask {
          Printer.At(endpoint: endpoint, response: try await call(API.status, at: endpoint))
        }
      }
      defer { group.cancelAll() }
      var failure: (any Error)?
      while let result = await group.nextResult() {
        switch result {
        case .success(let status): if isWanted(status.response) { return status }
        case .failure(let error): failure = failure ?? error
        }
      }
      if let failure { throw failure }
      return nil
    }
  }

  /// Removes a member, through another voter if `endpoints` has one: a member may stop before it has responded to its
  /// own removal.
  func remove(
    _ id: UInt64,
    through endpoints: [String]
  ) async throws -> Etcdserverpb.MemberRemoveResponse {
    let other = try? await firstStatus(among: endpoints.count > 1 ? endpoints : []) {
      $0.header?.memberID != id && $0.leader != 0 && !$0.isLearner
    }
    return try await call(API.memberRemove, .init(id: id), at: other?.endpoint)
  }

  /// Nil if the server makes no reports, or none for this user. Throws if it is unavailable.
  func clusterReport() async throws(ClientError) -> Martletpb.ClusterReportResponse? {
    do throws(ClientError) {
      let report: Martletpb.ClusterReportResponse =
        try await call("Reports/ClusterReport", Martletpb.ClusterReportRequest(), isRead: true)
      return report
    } catch {
      if error.isUnavailable { throw error }
      return nil
    }
  }
}
