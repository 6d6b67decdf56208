import MartletBase
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

// Downgrades: these functions check a request, and note in the log that a downgrade is in progress.
extension StoreMaintenanceService {
  /// A downgrade goes back by one minor version. While it is in progress, `Status` says so, and
  /// members of the older version may take the place of those of this one; nothing else changes
  /// here.
  func downgrade(
    _ request: IncomingMessage<Etcdserverpb.DowngradeRequest.View>,
    _ call: ServerCall
  ) {
    let version = Array(request.view.version)
    switch request.view.action {
    case .validate, .enable:
      let target: ClusterVersion
      do throws(RequestError) {
        target = try validate(version)
      } catch {
        return call.finish(RPCStatus(error))
      }
      guard request.view.action == .enable else {
        var response = Etcdserverpb.DowngradeResponse()
        response.header = loop.shared.responseHeader
        response.version = clusterVersion
        return call.respond(with: response)
      }
      propose(DowngradeJob(targetVersion: "\(target).0"), call)
    case .cancel:
      guard loop.shared.status.downgrade != nil else {
        return call.finish(RPCStatus(.noDowngrade))
      }
      propose(nil, call)
    default:
      call.finish(RPCStatus(.unknown, "etcdserver: unknown method"))
    }
  }

  /// The version that the members have agreed on, or else this member's.
  private var clusterVersion: String {
    let agreed = loop.shared.status.memberList.clusterVersion
    return agreed.isEmpty ? Version.cluster : agreed
  }

  private func validate(_ version: [UInt8]) throws(RequestError) -> ClusterVersion {
    guard let target = ClusterVersion(String(decoding: version, as: UTF8.self)) else {
      throw .downgradeVersionFormat
    }
    if loop.shared.status.downgrade != nil { throw .downgradeInProgress }
    guard let own = ClusterVersion(clusterVersion), target.isOneMinorBelow(own) else {
      throw .downgradeTargetInvalid
    }
    return target
  }

  private func propose(_ job: DowngradeJob?, _ call: ServerCall) {
    DowngradeJob.encoded(job).withUnsafeBytes { loop.proposals.send(.downgradeInfoSet, $0, call) }
  }
}
