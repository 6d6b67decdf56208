import MartletProto

/// `downgrade ...`, as in etcdctl 3.6.
enum DowngradeCommands {
  static let all: [Command] = [
    command("validate", .validate, "Check whether the cluster version can be lowered"),
    command("enable", .enable, "Begin to lower the cluster version"),
    command("cancel", .cancel, "Cancel a downgrade"),
  ]

  private static func command(
    _ name: String,
    _ action: Etcdserverpb.DowngradeRequest.DowngradeAction,
    _ summary: String
  ) -> Command {
    Command(
      path: ["downgrade", name],
      usage: action == .cancel ? "" : "<TARGET_VERSION>",
      summary: summary
    ) { invocation in
      let complaint: String =
        invocation.arguments.isEmpty ? "TARGET_VERSION not provided" : "too many arguments"
      let version: String = action == .cancel ? "" : try invocation.onlyArgument(or: complaint)
      let response = try await invocation.call(
        API.downgrade,
        .init(action: action, version: version)
      )
      invocation.printer.confirm(
        response,
        "Downgrade \(name) success, cluster version \(response.version)",
        header: response.header
      )
    }
  }
}
