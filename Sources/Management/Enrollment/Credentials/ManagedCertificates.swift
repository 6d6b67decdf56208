package import MartletConfiguration
import MartletFiles
import MartletTLS

/// The certificates in the data directory of a managed member, and its administrator's file. The methods block on
/// the disk.
///
/// A renewal keeps the private key. It therefore replaces a single file, and neither a crash nor a concurrent reader
/// can find a key and a certificate that do not match. After a crash during a rotation, which replaces the key, the
/// certificate is issued again, or taken from the `AuthorityFile`.
package struct ManagedCertificates: Sendable {
  let settings: ManagedSettings
  let files: ManagedFiles
  let name: String

  package init(_ settings: ManagedSettings, files: ManagedFiles, name: String) {
    self.settings = settings
    self.files = files
    self.name = name
  }

  func profiles(_ authorities: Authorities) -> [CertificateProfile] {
    CertificateProfile.all(name: name, settings, authorities)
  }

  /// Issues the peer and the server certificate if they are missing, damaged, past half their validity, not yet valid
  /// or for other hosts. `now` is in seconds since 1970.
  package func ensure(now: Int? = nil) throws {
    let (authorities, certificates) = try load(now: now ?? WallClock.seconds())
    try save(authorities, certificates)
  }

  /// Reads the authorities and both certificates, and renews these in memory. Writes only the files that are unusable,
  /// since the TLS contexts are loaded from the files first.
  func load(now: Int) throws -> (Authorities, [CertifiedKey]) {
    let file = try AuthorityFile(reading: files)
    let trusted = [files.peerAuthority, files.clientAuthority].map(\.certificate)
    if trusted.contains(where: { (try? CertificateSummary(certificateFile: $0)) == nil }) {
      try file.write(to: files)
    }
    let own = file.certificates.filter { $0.summary.commonName == name }
    let certificates = try profiles(file.authorities).enumerated().map { index, profile in
      let stored = profile.read(files)
      let current = try profile.renewing(own.isEmpty ? stored : own[index], now: now)
      if stored == nil { try profile.write(current, to: files) }
      return current
    }
    return (file.authorities, certificates)
  }

  func save(_ authorities: Authorities, _ certificates: [CertifiedKey]) throws {
    try AuthorityFile(authorities, certificates: certificates).write(to: files)
    for (profile, certificate) in zip(profiles(authorities), certificates) {
      try profile.write(certificate, to: files)
    }
  }

  // MARK: The administrator's file

  /// Writes the administrator's file. An existing file of this cluster keeps its settings and gains the endpoints
  /// that are new to it; any other file is an error. With `renews`, it gets a new certificate in any case. Does
  /// nothing if the settings name no file.
  package func ensureAdminConfig(endpoints: [String], renews: Bool = false) throws {
    try adminFile()?.ensure(endpoints: endpoints, renews: renews, now: WallClock.seconds())
  }

  /// Renews the certificate in the administrator's file when it is due, provided that the file still exists, belongs
  /// to this cluster and is writable. Returns whether it did.
  package func renewAdminConfig(now: Int) throws -> Bool {
    try adminFile()?.renew(now: now)?.isNew ?? false
  }

  /// Under the same conditions, adds the URLs of new members to the file's endpoints and removes those of former
  /// members. The user's own additions and deletions are kept.
  package func updateAdminConfig(memberURLs: [String]) throws {
    try adminFile()?.follow(memberURLs: memberURLs)
  }

  /// Reads the authorities unless they are given.
  func adminFile(_ authorities: Authorities? = nil, lineage: UInt64? = nil) throws -> AdminFile? {
    guard !settings.adminConfigFile.isEmpty else { return nil }
    return AdminFile(
      path: settings.adminConfigFile,
      authorities: try authorities ?? AuthorityFile(reading: files).authorities,
      dataDirectory: Files.parent(of: files.directory),
      runningLineage: lineage
    )
  }
}
