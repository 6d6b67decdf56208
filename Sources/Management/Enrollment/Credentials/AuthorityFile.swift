import MartletConfiguration
import MartletCrypto
import MartletFiles
import MartletProto
import MartletRepair
import MartletTLS

/// The authorities in a member's directory `tls`. The methods block on the disk.
///
/// Once the log has recorded them, the file `authorities` is decisive, because a rotation can replace it atomically. The
/// PEM files are derived from it. Until then, there are only the PEM files.
struct AuthorityFile {
  var authorities: Authorities
  /// The member's peer and server certificate, if it lacks the keys to issue them again.
  var certificates: [CertifiedKey] = []

  private static let bytesMax = 1 << 20
  private static let checksumBytes = 32

  init(_ authorities: Authorities, certificates: [CertifiedKey] = []) {
    self.authorities = authorities
    self.certificates = authorities.lacksKeys ? certificates : []
  }

  init(_ message: Martletpb.MemberCredentials) throws(TLSError) {
    authorities = try Authorities(message)
    guard !message.peerCertificate.isEmpty else { return }
    certificates = [
      try CertifiedKey(certificate: message.peerCertificate, key: message.peerKey),
      try CertifiedKey(certificate: message.serverCertificate, key: message.serverKey),
    ]
  }

  init(reading files: ManagedFiles) throws(TLSError) {
    let directory: String = Files.parent(of: files.directory)
    guard KnownMembers(dataDirectory: directory)?.isRemoved != true else {
      throw .failed(
        "the member in \(directory) was removed from its cluster, and issues no certificates; use "
          + "the data directory of a current voter"
      )
    }
    if let bytes = try? Files.read(files.authorities, bytesMax: Self.bytesMax),
      Digest.of(bytes.dropLast(Self.checksumBytes), .sha256) == bytes.suffix(Self.checksumBytes),
      let message = try? Martletpb.MemberCredentials(decoding: bytes.dropLast(Self.checksumBytes))
    {
      try self.init(message)
      return
    }
    let peer = files.peerAuthority
    let client = files.clientAuthority
    do {
      let keys = Authorities.Keys(
        peer: try CertificateAuthority(certificateFile: peer.certificate, keyFile: peer.key),
        client: try CertificateAuthority(certificateFile: client.certificate, keyFile: client.key)
      )
      self.init(Authorities(keys))
    } catch {
      throw .failed(
        "\(error); the authorities are the same on all voters, so copy the file from another one. "
          + "Replace a read replica instead"
      )
    }
  }

  /// Replaces the files whose content differs.
  func write(to files: ManagedFiles) throws(FileError) {
    try Files.createDirectories(files.directory, .ifPossible)
    try Self.store(authorities.state.epoch == 0 ? nil : encoded, at: files.authorities, mode: 0o600)
    let active = authorities.keys(of: authorities.state.active)
    for (pair, certificates, key) in [
      (files.peerAuthority, authorities.trustedPeers, active?.peer.key),
      (files.clientAuthority, authorities.trustedClients, active?.client.key),
    ] {
      try Self.store(key.map { Array($0.utf8) }, at: pair.key, mode: 0o600)
      try Self.store(Array(certificates.utf8), at: pair.certificate, mode: 0o644)
    }
  }

  private var encoded: [UInt8] {
    var message = authorities.message
    if let peer = certificates.first, let server = certificates.last {
      message.peerCertificate = peer.certificate
      message.peerKey = peer.key
      message.serverCertificate = server.certificate
      message.serverKey = server.key
    }
    let bytes = message.encoded()
    return bytes + Digest.of(bytes, .sha256)
  }

  /// Removes the file if `content` is nil.
  private static func store(_ content: [UInt8]?, at path: String, mode: Int) throws(FileError) {
    guard let content else {
      guard Files.exists(path) else { return }
      try Files.remove(path)
      return try Files.syncDirectory(Files.parent(of: path), .ifPossible)
    }
    guard (try? Files.read(path, bytesMax: bytesMax)) != content else { return }
    let file = try AtomicFile(path, permissions: mode, isExclusive: true)
    try file.temporary.write(content)
    try file.commit(.ifPossible)
  }
}
