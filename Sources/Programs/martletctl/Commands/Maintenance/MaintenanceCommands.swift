import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `alarm ...`, `defrag`, `move-leader` and `version`.
enum MaintenanceCommands {
  static let all = [
    Command(
      path: ["alarm", "list"],
      usage: "",
      summary: "List the active alarms",
      formats: .withoutTable
    ) { try await alarm($0, .get) },
    Command(
      path: ["alarm", "disarm"],
      usage: "",
      summary: "Disarm all active alarms",
      formats: .withoutTable
    ) { try await alarm($0, .deactivate) },
    Command(
      path: ["defrag"],
      usage: "",
      summary: "Defragment databases to return free space to the file system",
      flags: [
        Flag("cluster", .bool, "", "Defragment all members of the cluster"),
        Flag("data-dir", "Defragment this data directory of a stopped member", values: .files),
      ],
      run: defragment
    ),
    Command(
      path: ["move-leader"],
      usage: "<transferee-member-id or name>",
      summary: "Transfer leadership to another member",
      formats: .basic,
      takesMember: true,
      run: moveLeader
    ),
    Command(path: ["version"], usage: "", summary: "Print the version", formats: .unchecked) { _ in
      Streams.print(
        """
        etcdctl version: \(Release.etcdCompatible)
        API version: \(Release.api)
        martletctl version: \(Release.martlet)\(BuildCommit.versionSuffix)
        """
      )
    },
  ]

  private static func alarm(
    _ invocation: Invocation,
    _ action: Etcdserverpb.AlarmRequest.AlarmAction
  ) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("alarm \(invocation.command.path[1]) command accepts no arguments")
    }
    try await invocation.withConnection { connection in
      let active = try await connection.call(API.alarmList)
      guard action == .deactivate else { return invocation.printer.alarms(active) }
      // Each alarm is disarmed separately, because older releases of etcd ignore a request that names no member.
      let results: [[Etcdserverpb.AlarmMember]] = try await Concurrency.map(active.alarms) {
        alarm in
        let request = Etcdserverpb.AlarmRequest(
          action: action,
          memberID: alarm.memberID,
          alarm: alarm.alarm
        )
        return try await connection.call(API.alarmChange, request).alarms
      }
      var disarmed = Etcdserverpb.AlarmResponse()
      disarmed.alarms = Array(results.joined())
      invocation.printer.alarms(disarmed)
    }
  }

  private static func defragment(_ invocation: Invocation) async throws {
    if !invocation.flags["data-dir"].isEmpty {
      try OfflineTool.replace(with: ["defrag", "--data-dir", invocation.flags["data-dir"]])
    }
    let endpoints = try await invocation.selectedEndpoints()
    var hasFailed = false
    try await invocation.withConnection(to: endpoints) { connection in
      for endpoint in endpoints {
        do throws(ClientError) {
          try await connection.call(API.defragment, at: endpoint)
          Streams.print("Finished defragmenting etcd member[\(endpoint)]")
        } catch {
          Streams.warn("Failed to defragment etcd member[\(endpoint)] (\(error.goText))")
          hasFailed = true
        }
      }
    }
    if hasFailed { throw Failure(.error, nil) }
  }

  private static func moveLeader(_ invocation: Invocation) async throws {
    let text = try invocation.onlyArgument(or: "move-leader command needs 1 argument")
    let endpoints = try await invocation.endpoints()
    try await invocation.withConnection(to: endpoints) { connection in
      let target = try await connection.memberID(of: text) { $0 }
      let leader = try await connection.firstStatus(among: endpoints) {
        $0.header?.memberID == $0.leader
      }
      guard let leader else {
        throw Failure.badArguments(
          "no leader endpoint given at [\(endpoints.joined(separator: " "))]"
        )
      }
      let request = Etcdserverpb.MoveLeaderRequest(targetID: target)
      let response: Etcdserverpb.MoveLeaderResponse
      do throws(ClientError) {
        response = try await connection.call(API.moveLeader, request, at: leader.endpoint)
      } catch {
        guard error.code == .badLeaderTransferee else { throw error }
        throw Failure(.error, error.goText, detail: "the new leader must be a voting member")
      }
      let from = String(leader.response.leader, radix: 16)
      let to = String(target, radix: 16)
      invocation.printer.confirm(response, "Leadership transferred from \(from) to \(to)")
    }
  }
}

extension Printer {
  func alarms(_ response: Etcdserverpb.AlarmResponse) {
    message(response) { text in
      text.header(response.header)
      for alarm in response.alarms {
        text.add("MemberID", alarm.memberID)
        text.add("AlarmType", alarm.alarm.description)
        text.blank()
      }
    } simple: {
      for alarm in response.alarms {
        print("memberID:\(alarm.memberID) alarm:\(alarm.alarm.description) ")
      }
    }
  }
}
