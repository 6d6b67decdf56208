package import MartletConfiguration
import MartletCrypto
import MartletFlags
package import MartletProto
package import MartletTLS

/// Reports the flags that protect this member's data and restrict access to it, and others that a new member needs.
/// Reads no files. Thread-safe.
package struct Safeguards: Sendable {
  private let flags: [Martletpb.SafeguardFlag]
  private let client: ServerTLS?
  private let peer: ServerTLS?

  private static let storagePrefixes = ["encryption-", "audit-", "backup-", "setting-"]
  /// Without these, a new member would reject requests that the others accept, take a slow leader for lost, or serve
  /// other v2 keys.
  private static let sharedFlags: Set<String> = [
    "max-request-bytes", "max-txn-ops", "heartbeat-interval", "election-timeout",
    "experimental-enable-v2v3",
  ]
  /// These have no effect unless their port asks for certificates.
  private static let clientFlags: Set<String> = [
    "client-cert-auth", "trusted-ca-file", "client-crl-file", "client-cert-allowed-hostname",
  ]
  private static let peerFlags: Set<String> = [
    "peer-client-cert-auth", "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
  ]

  package init(_ source: ServerConfiguration, client: ServerTLS?, peer: ServerTLS?) {
    self.client = client
    self.peer = peer
    var names: Set<String> = Self.sharedFlags
    if client?.settings.requiresClientCertificate == true { names.formUnion(Self.clientFlags) }
    if peer?.settings.requiresClientCertificate == true { names.formUnion(Self.peerFlags) }
    var flags: [Martletpb.SafeguardFlag] = []
    for flag in FlagTable.current {
      let name = flag.name
      guard names.contains(name) || Self.storagePrefixes.contains(where: { name.hasPrefix($0) }),
        let text = flag.changedText(in: source)
      else { continue }
      flags.append(Self.describe(name, text))
    }
    if source.managed?.keepsOldAccess == true { flags.append(.init(name: "old-access")) }
    self.flags = flags
  }

  private static func describe(_ name: String, _ text: String) -> Martletpb.SafeguardFlag {
    var flag = Martletpb.SafeguardFlag(name: name, value: text)
    if name == "backup-key-file" {
      flag.value = TextList.items(text).map { LocalMachine.absolute($0) }.joined(separator: ",")
    } else if name.hasSuffix("-file") || name == "audit-log" {
      flag.value = LocalMachine.absolute(text)
    } else if ["audit-reads", "backup-retention", "experimental-enable-v2v3"].contains(name) {
      let content = Set(TextList.items(text)).sorted().joined(separator: ",")
      let hash = Digest.of(Array(content.utf8), .sha256)
      for byte in hash.prefix(8) { flag.digest = flag.digest << 8 | UInt64(byte) }
    }
    return flag
  }

  /// A setting of the cluster that is in effect counts like a flag.
  package func report(with settings: EffectiveSettings) -> Martletpb.SafeguardsReport {
    var report = Martletpb.SafeguardsReport(flags: flags)
    for setting in ClusterSetting.allCases where setting.concernsAudit || setting.concernsBackup {
      guard settings[setting].source == .setting,
        let text = setting.flag?.changedText(in: settings.configuration)
      else { continue }
      report.flags.append(Self.describe(setting.name, text))
    }
    for (name, tls) in [("client-crl-file", client), ("peer-crl-file", peer)] {
      // Only these files decide who has access.
      guard let tls, tls.settings.requiresClientCertificate else { continue }
      if let failure = tls.reloadFailure { report.reloadFailure = "\(failure)" }
      guard let list = tls.revocations, let index = flags.firstIndex(where: { $0.name == name })
      else { continue }
      report.flags[index].digest = list.digest
      report.flags[index].issued = list.issued
      report.flags[index].revokedCount = Int64(list.count)
    }
    return report
  }
}
