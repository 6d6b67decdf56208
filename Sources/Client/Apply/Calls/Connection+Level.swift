package import MartletClient
package import MartletKeyTools
package import MartletProto

extension Connection {
  /// Whether the cluster's feature level is too low for a change of a limit. False if the server is not Martlet.
  package func needsUpgrade(for change: Martletpb.Limit) async throws(ClientError) -> Bool {
    guard let subject = LimitSubject(change),
      subject.kind == .role || subject.needsLevel9(for: change.values)
    else { return false }
    return try await lacksLevel9()
  }

  /// False if the server is not Martlet. The call waits for members that do not respond.
  func lacksLevel9() async throws(ClientError) -> Bool {
    do throws(ClientError) {
      let report: Martletpb.ClusterReportResponse =
        try await call("Reports/ClusterReport", Martletpb.ClusterReportRequest(), isRead: true)
      return report.featureLevel < 9
    } catch {
      guard error.isUnimplemented else { throw error }
      return false
    }
  }
}
