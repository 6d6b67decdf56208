import Logging
import MartletBase
import MartletConfiguration
import MartletFiles
import MartletInternalProto
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// The start after `martlet adopt` or `martlet adopt --finish`, before the member serves clients. Every step can be repeated
/// after a crash, because the stage is saved only when the member serves.
struct AdoptedStart: Sendable {
  private let member: LocalMember
  private let configuration: ResolvedConfiguration
  private let renewer: CertificateRenewer
  private let adoption: Adoption
  private let log: CredentialLog
  private let settings: SavedSettings

  private static let timeout = Duration.seconds(5)

  /// Nil unless the member comes from `martlet adopt`, and has not yet started without the old access.
  init?(
    _ member: LocalMember,
    _ configuration: ResolvedConfiguration,
    _ renewer: CertificateRenewer
  ) {
    guard let adoption = configuration.source.managed?.adoption, adoption.stage != .finished else {
      return nil
    }
    self.member = member
    self.configuration = configuration
    self.renewer = renewer
    self.adoption = adoption
    log = CredentialLog(member: member, renewer: renewer)
    settings = SavedSettings(dataDirectory: configuration.dataDirectoryPath)
  }

  /// Returns a description of the pending step; nil when there is none.
  func takeNextStep() async throws -> String? {
    switch adoption.stage {
    case .prepared: try await begin()
    case .finishing: try await finish()
    case .started, .finished: nil
    }
  }

  private func begin() async throws -> String? {
    guard await member.waitUntilUpToDate() else { return "catching up with the leader" }
    let own = renewer.authorities
    let recorded = log.table.authorities
    guard recorded.map(own.isRelated) == true else {
      guard adoption.tokenID == nil else {
        throw try undo("the cluster has other authorities than those of this member's token")
      }
      if recorded != nil, let reason = await objectionToReplacingAuthorities() {
        throw try undo(reason)
      }
      var next: Martletpb.AuthorityState = own.state
      next.epoch += 1
      await member.tasks.attempt("recording the authorities") {
        try await log.commit(.init(replacing: recorded, with: next))
      }
      return "recording the certificate authorities"
    }
    if let id = adoption.tokenID, !log.table.isRevoked(token: id) {
      guard (try? await log.commit(.init(revokedTokenID: id))) != nil else {
        return "revoking the token"
      }
    }
    guard await member.ensureRoot() else { return "creating the user root" }
    writeAdminConfig()
    return nil
  }

  /// The log also has authorities after the restore of a managed cluster's snapshot, or if the first adopted member was
  /// lost. They may be replaced if every member confirms that it does not have them.
  private func objectionToReplacingAuthorities() async -> String? {
    var objection: String?
    for id in member.others {
      let name: String = member.status.memberList[id]?.knownName ?? ""
      let report = try? await member.peers.call(id, timeout: Self.timeout) {
        (peer, options) async throws(RPCError) in
        try await peer.report(Martletpb.MemberReportRequest(), options: options)
      }
      if report?.certificates.contains(where: \.renewsItself) == true {
        return "member \(name) has been adopted first, so this one needs a token from "
          + "`martletctl member invite`"
      }
      if report == nil {
        objection = "the cluster already has authorities, and member \(name) does not respond"
      }
    }
    return objection
  }

  /// Returns the directory to its state before `martlet adopt`, and returns the error for the operator.
  private func undo(_ reason: String) throws -> SetupError {
    try Files.remove(settings.path)
    try Files.syncDirectory(settings.dataDirectory)
    Files.removeTree(renewer.certificates.files.directory)
    return SetupError(
      "cannot adopt this member: \(reason). `martlet adopt` has been undone; start the member again "
        + "with its usual command."
    )
  }

  /// Only now, since the file of a member that is rejected would be in the way.
  private func writeAdminConfig() {
    do {
      try renewer.certificates.ensureAdminConfig(endpoints: adoption.clientURLs)
      renewer.checkFiles()
    } catch {
      member.logger.warning(
        "cannot write the administrator's file",
        metadata: [
          "cause": "\(error)",
          "fix":
            "martlet admin-config --data-dir \(ShellText.value(settings.dataDirectory, or: "DIRECTORY"))",
        ]
      )
    }
  }

  private func finish() async throws -> String? {
    guard await member.waitUntilUpToDate() else { return "catching up with the leader" }
    let urls: [String] = configuration.advertisePeerURLs.map(\.description)
    if member.status.memberList[member.memberID]?.peerURLs != urls {
      await member.tasks.attempt("updating the peer URL") {
        try await member.change(MembershipChange(.update(peerURLs: urls), member.memberID))
      }
      return "updating the peer URL in the member list"
    }
    guard await member.enableAuthentication() else { return "enabling authentication" }
    try StateFile.managed.set(true, in: settings.dataDirectory)
    try StateFile.adopting.set(false, in: settings.dataDirectory)
    return nil
  }
}
