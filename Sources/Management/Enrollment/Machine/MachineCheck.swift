import MartletBase
package import MartletConfiguration
import MartletFlags
import MartletMember
import MartletMembership
import MartletRepair
import NIOCore

/// Compares the saved address of a managed member with the machine, at every start.
package enum MachineCheck {
  /// Replaces a detected address that the machine has lost. An address that the
  /// operator has given is kept, because it may be forwarded to this machine. Returns the warnings for the log.
  package static func adapt(_ settings: inout SavedSettings) -> [ConfigurationNotice] {
    guard let own = try? settings.addresses().first, !own.isLoopback else { return [] }
    let isOwn = LocalMachine.owns(own.host)
    guard isOwn != true else { return [] }
    let current = currentAddress(settings)
    let message: String
    // A member that has joined but never started can find itself in the cluster only by its peer URL.
    let canMove = settings.hasData || settings.values[SetupFlags.invitedID.name] == nil
    if settings.isDetected("address"), canMove, let current {
      settings.setDetected("address", current)
      message = "this machine no longer has the address \(own.host); the member moves to \(current)"
    } else {
      let problem =
        isOwn == nil
        ? "the host name \(own.host) cannot be resolved, so the member may be unreachable"
        : "\(own.host) is not an address of this machine, so the member is unreachable unless it is "
          + "forwarded here"
      let remedy = current.map {
        "If the address has changed, restart with --address \(ShellText.value($0, or: "ADDRESS")), or change it in \(settings.path)"
      }
      message = "\(problem). \(remedy ?? "This machine has no network address")"
    }
    return [ConfigurationNotice(message: message, setting: "--address")]
  }

  /// The address on the route to the member's peers, or else to its previous address. A machine with several networks
  /// thus stays in that of its cluster.
  private static func currentAddress(_ settings: SavedSettings) -> String? {
    let known = KnownMembers(dataDirectory: settings.dataDirectory)
    let members = known?.table.members ?? []
    let ordered = members.filter { $0.id != known?.memberID } + members
    let hosts = ordered.flatMap(\.peerURLs).compactMap { try? ServerURL($0).host }
    // A peer's old address may now be this machine's, so only loopback addresses are left out.
    return LocalMachine.address(
      towards: hosts.filter { (try? MemberAddress($0))?.isLoopback == false }
    )
  }

  /// A sentence for the summary of a setup that has had to choose an address; nil if there was no choice.
  static func remarkOnChoice(_ settings: SavedSettings) -> String? {
    guard settings.isDetected("address"), let own = try? settings.addresses().first else {
      return nil
    }
    let others = LocalMachine.addresses.filter { $0 != own.host }
    guard !others.isEmpty else {
      return own.isLoopback
        ? "No other machine can reach it there; to change that, restart it with --address." : nil
    }
    return
      "This machine also has \(others.prefix(4).joined(separator: ", ")). If other machines cannot "
      + "reach \(own.host), restart the member with --address."
  }
}
