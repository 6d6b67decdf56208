import MartletClient
import MartletFlags
import MartletHealth
import MartletKeyTools
import MartletProto

/// `member invite`.
enum InviteCommand {
  static let all = [
    Command(
      path: ["member", "invite"],
      usage: "[options]",
      summary: "Print a token with which one machine can join (martlet join TOKEN)",
      flags: [
        Flag("ttl", .string, "1h", "How long the token is valid, in seconds or as a duration"),
        Flag("read-replica", .bool, "", "Invite a read replica, which never votes"),
      ],
      formats: .basic,
      run: invite
    )
  ]

  private static func invite(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("member invite takes no arguments; give the name to martlet join")
    }
    let seconds = try KeyCommands.seconds(invocation.flags["ttl"])
    let request = Martletpb.InviteRequest(
      ttl: seconds,
      isReadReplica: invocation.flags.bool("read-replica")
    )
    let report = try await invocation.withConnection {
      connection -> Martletpb.ClusterReportResponse? in
      do throws(ClientError) {
        let response: Martletpb.InviteResponse = try await connection.call(
          "Enrollment/Invite",
          request,
          isRead: true
        )
        invocation.printer.confirm(response, response.token)
      } catch {
        guard error.isFailedPrecondition || error.isUnimplemented else { throw error }
        throw Failure(
          .error,
          "this endpoint issues no tokens. If the cluster was created by `martlet init`, connect to a "
            + "member instead of a gRPC proxy; otherwise use `member add`"
        )
      }
      return try? await connection.clusterReport()
    }
    let isAdopting = report?.hasOldAccess == true
    let use =
      isAdopting
      ? "`martlet adopt TOKEN --data-dir DIR` on a member's machine"
      : "`martlet join TOKEN` on the new machine"
    Streams.warn(
      "Run \(use) within \(GoDuration.text(.seconds(seconds))). "
        + "Keep the token secret: it gives full access to the cluster."
    )
    guard !isAdopting else { return }
    NewMemberFlags(report, isReadReplica: request.isReadReplica).printAdvice()
  }
}
