import MartletClient
package import MartletKeyTools
import MartletProto

extension Plan {
  /// Lets the members try each setting of the plan, in its order, without storing any. Throws the `PlanRunner.StepFailure` with
  /// which the execution would end.
  package func trySettings(on connection: Connection) async throws(PlanRunner.StepFailure) {
    var request = Martletpb.CheckSettingsRequest()
    for step in steps {
      guard case .setting(let name, _, let value) = step else { continue }
      request.settings.append(.init(name: name, value: value ?? ""))
      // No member can reject a removal.
      guard value != nil else { continue }
      do throws(ClientError) {
        let _: Martletpb.CheckSettingsResponse = try await connection.client.call(
          "Settings/CheckSettings",
          request,
          isRead: true,
          deadline: connection.timeout,
          metadata: [("martlet-try-last-setting", "true")]
        )
      } catch {
        throw PlanRunner.StepFailure(step: step, cause: error)
      }
    }
  }
}
