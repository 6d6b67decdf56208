import MartletMember
import MartletProto
import MartletRPC
import MartletStandby

/// The Standby service of one event loop.
final class StandbyControlService: StandbyService {
  private let loop: RequestLoop

  private static let notAStandby =
    RPCStatus(.failedPrecondition, "etcdserver: this member is not a standby")

  init(loop: RequestLoop) {
    self.loop = loop
  }

  /// A promotion continues without its caller.
  func callCancelled(_ call: ServerCall) {}

  func standbyStatus(
    _ request: IncomingMessage<Martletpb.StandbyStatusRequest.View>,
    _ call: ServerCall
  ) {
    guard let standby = loop.shared.standby else { return call.finish(Self.notAStandby) }
    call.respond(
      with: Martletpb.StandbyStatusResponse(
        header: loop.shared.responseHeader,
        report: standby.report
      )
    )
  }

  func promote(_ request: IncomingMessage<Martletpb.PromoteRequest.View>, _ call: ServerCall) {
    guard let standby = loop.shared.standby else { return call.finish(Self.notAStandby) }
    let (loop, id, message) = (loop, call.id, Martletpb.PromoteRequest(request.view))
    Task {
      do throws(RPCStatus) {
        let response = try await standby.promote(message)
        loop.calls.respond(id, response)
      } catch {
        loop.calls.finishCall(id, error)
      }
    }
  }
}
