import Glibc
import MartletBase
import MartletMember
import MartletMembership
import MartletRaft
import MartletReplica
import MartletTelemetry

/// The JSON of /debug/vars, in the format of Go programs, for scripts that read etcd's: the limit of open files, the
/// memory in use, and the state of Raft. Anybody may read it, so the command line has no arguments.
enum DebugVariables {
  static func json(of member: LocalMember) -> String {
    let program: String = LogText.quoted(CommandLine.arguments.first ?? "")
    var files = rlimit()
    getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files)
    let (virtual, resident) = ProcessMetrics.memoryBytes() ?? (0, 0)
    return """
      {
      "cmdline": [\(program)],
      "file_descriptor_limit": \(files.rlim_cur),
      "memstats": {"Alloc":\(resident),"Sys":\(virtual)},
      "raft.status": \(raft(member))
      }

      """
  }

  private static func raft(_ member: LocalMember) -> String {
    let status = member.status.current
    let state =
      switch status.role {
      case .follower: "StateFollower"
      case .preCandidate: "StatePreCandidate"
      case .candidate: "StateCandidate"
      case .leader: "StateLeader"
      }
    return #"{"id":"\#(hex(member.memberID))","term":\#(status.term.rawValue),"#
      + #""commit":\#(status.committed.rawValue),"lead":"\#(hex(status.leader))","#
      + #""raftState":"\#(state)","applied":\#(status.applied.rawValue)}"#
  }

  private static func hex(_ id: MemberID) -> String {
    String(id.rawValue, radix: 16)
  }
}
