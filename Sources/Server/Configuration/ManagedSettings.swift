/// The settings of a member that was created by `martlet init` or `martlet join`, and that issues its own certificates.
package struct ManagedSettings: Hashable, Sendable {
  /// The host names and addresses for which the member's certificates are valid. The first is its address for peers.
  package var hosts: [String]
  /// The validity of the certificates that the member issues for itself.
  package var certificateValidity: Duration
  /// The file with an administrator's credentials, which the member keeps valid. Empty: none.
  package var adminConfigFile: String
  /// The file with the key that decrypts the authorities in restored data or in a standby's backup. Empty: none.
  package var recoveryKeyFile = ""
  /// The peer URLs at which to ask for members that have moved.
  package var peerHints: [String] = []
  /// Nil unless the member comes from `martlet adopt`.
  package var adoption: Adoption?

  /// The default of `--auto-compaction-mode` for such a member.
  static let compactionMode = "space"

  package init(hosts: [String], certificateValidity: Duration, adminConfigFile: String) {
    self.hosts = hosts
    self.certificateValidity = certificateValidity
    self.adminConfigFile = adminConfigFile
  }
}
