import NIOSSL

/// Certificates and keys out of PEM files.
enum CertificateFiles {
  private static let certificateLabels: Set<String> = [
    "CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE",
  ]

  /// A server's or a client's own certificate, and those between it and its root behind it, whatever
  /// order the file has them in. Throws `unreadable` or `badCertificate`.
  static func chain(_ file: String) throws(TLSError) -> [NIOSSLCertificate] {
    let bytes = try TLSFiles.content(of: file, bytesMax: TLSFiles.certificateBytesMax)
    do {
      return ordered(try certificates(in: bytes))
    } catch {
      throw .badCertificate(file: file, reason: error.reason)
    }
  }

  /// Who may sign others' certificates. Throws `unreadable` or `badAuthorities`.
  static func authorities(_ file: String) throws(TLSError) -> [NIOSSLCertificate] {
    let bytes = try TLSFiles.content(of: file, bytesMax: TLSFiles.certificateBytesMax)
    do {
      return try certificates(in: bytes)
    } catch {
      throw .badAuthorities(file: file, reason: error.reason)
    }
  }

  /// The first private key; certificates and parameters beside it do not matter. Throws `unreadable`
  /// or `badKey`.
  static func key(_ file: String) throws(TLSError) -> NIOSSLPrivateKey {
    let bytes = try TLSFiles.content(of: file, bytesMax: TLSFiles.certificateBytesMax)
    do {
      return try key(in: bytes)
    } catch {
      throw .badKey(file: file, reason: error.reason)
    }
  }

  private static func certificates(
    in bytes: [UInt8]
  ) throws(PEMFile.Unreadable) -> [NIOSSLCertificate] {
    let blocks = try PEMFile(bytes).blocks
    let found = blocks.filter { certificateLabels.contains($0.label) }
    guard !found.isEmpty else {
      throw PEMFile.Unreadable(reason: missing("certificate", blocks))
    }
    var certificates: [NIOSSLCertificate] = []
    for (index, block) in found.enumerated() {
      guard let certificate = try? NIOSSLCertificate.fromPEMBytes(block.text).first else {
        throw PEMFile.Unreadable(
          reason: found.count == 1
            ? "the certificate in it is malformed"
            : "certificate \(index + 1) of \(found.count) in it is malformed"
        )
      }
      certificates.append(certificate)
    }
    return certificates
  }

  private static func key(in bytes: [UInt8]) throws(PEMFile.Unreadable) -> NIOSSLPrivateKey {
    let blocks = try PEMFile(bytes).blocks
    guard let block = blocks.first(where: { $0.label.hasSuffix("PRIVATE KEY") }) else {
      throw PEMFile.Unreadable(reason: missing("private key", blocks))
    }
    guard !block.isEncrypted else {
      throw PEMFile.Unreadable(
        reason: "the private key is encrypted, and there is nobody to ask for its password; "
          + "openssl pkey writes it without"
      )
    }
    guard let key = try? NIOSSLPrivateKey(bytes: block.text, format: .pem) else {
      throw PEMFile.Unreadable(reason: "the private key in it is malformed, or of an unknown kind")
    }
    return key
  }

  private static func missing(_ what: String, _ blocks: [PEMFile.Block]) -> String {
    let labels = Set(blocks.map(\.label)).sorted().joined(separator: ", ")
    return "no \(what) in it, only \(labels); are two files switched?"
  }

  /// Puts the certificate first that has signed none of the others. A chain that begins with it stays as
  /// it is.
  private static func ordered(_ chain: [NIOSSLCertificate]) -> [NIOSSLCertificate] {
    guard chain.count > 1 else { return chain }
    let fields = chain.map { try? CertificateFields($0) }
    let leaf = chain.indices.first { index in
      guard let subject = fields[index]?.subject.bytes else { return false }
      return !chain.indices.contains { $0 != index && fields[$0]?.issuer.bytes == subject }
    }
    guard let leaf, leaf > 0 else { return chain }
    // The rest from the leaf upwards: files in disorder are most often upside down.
    return [chain[leaf]] + chain[..<leaf].reversed() + chain[(leaf + 1)...]
  }
}
