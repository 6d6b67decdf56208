import MartletConfiguration
import MartletFiles
import MartletMemberFiles
package import MartletRepair
import MartletThreads

// The end of a removed member's credentials.
extension ManagedCertificates {
  /// Deletes all private keys, and the administrator's file that this member has written. Returns the path of that file if it
  /// remains.
  ///
  /// `removal` is saved first. Every later start is then refused, and completes an interrupted erasure.
  package func erase(recording removal: KnownMembers) async throws -> String? {
    let directory: String = Files.parent(of: files.directory)
    return try await BlockingWork.run(name: "martlet-erase") {
      let lock: OpenFile = try DataDirectory.lock(path: directory)
      defer { lock.close() }
      // A full disk must not preserve the keys.
      try? RepairFiles(dataDirectory: directory).members.write(removal.fields)
      try eraseKeys()
      return try eraseAdminFile(of: directory)
    }
  }

  /// The authorities' certificates remain, by which the directory is recognized as a managed member's.
  private func eraseKeys() throws(FileError) {
    let kept: [String] = [files.peerAuthority.certificate, files.clientAuthority.certificate]
    let paths: [String] = try Files.list(files.directory).map { "\(files.directory)/\($0)" }
    for path in paths where !kept.contains(path) { try Files.remove(path) }
    try Files.syncDirectory(files.directory, .ifPossible)
  }

  /// The default configuration file of martletctl belongs to a person, who may have no other credentials.
  private func eraseAdminFile(of directory: String) throws -> String? {
    let path: String = settings.adminConfigFile
    guard Files.exists(path) else { return nil }
    let isPersonal: Bool =
      try path.hasSuffix("/.config/martlet/config.yaml")
      || SavedSettings.read(dataDirectory: directory)?.isDetected("admin-config") == true
    guard !isPersonal, AdminFile.isWritten(at: path, from: directory) else { return path }
    let target: String = Files.followingLinks(path)
    try Files.remove(target)
    try Files.syncDirectory(Files.parent(of: target), .ifPossible)
    return nil
  }
}
