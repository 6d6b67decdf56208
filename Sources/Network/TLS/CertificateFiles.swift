import MartletX509
import NIOSSL

/// Certificates and keys out of PEM files.
enum CertificateFiles {
  private static let certificateLabels: Set<String> = [
    "CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE",
  ]

  /// A server's or a client's own certificate, followed by its intermediate ones, in whatever order
  /// the file has them. Throws `unreadable` or `badCertificate`.
  static func chain(_ file: String) throws(TLSError) -> [Certificate] {
    ordered(try read(file, certificates(in:), orThrow: TLSError.badCertificate))
  }

  /// A certificate followed by its intermediate ones, from PEM text, which errors call `name`. The result is not empty.
  /// Throws `badCertificate`.
  static func chain(text: String, name: String) throws(TLSError) -> [Certificate] {
    do {
      return ordered(try certificates(in: Array(text.utf8)))
    } catch {
      throw .badCertificate(file: name, reason: error.reason)
    }
  }

  /// The certificate authorities in a file. Throws `unreadable` or `badAuthorities`.
  static func authorities(_ file: String) throws(TLSError) -> [Certificate] {
    try read(file, certificates(in:), orThrow: TLSError.badAuthorities)
  }

  /// The first private key; certificates and parameters beside it do not matter. Throws `unreadable`
  /// or `badKey`.
  static func key(_ file: String) throws(TLSError) -> NIOSSLPrivateKey {
    try read(file, key(in:), orThrow: TLSError.badKey)
  }

  /// Reads and parses a file. Throws `unreadable`, or the error that `invalid` makes for its content.
  static func read<Value>(
    _ file: String,
    bytesMax: Int = TLSFiles.certificateBytesMax,
    _ parse: ([UInt8]) throws(InvalidContent) -> Value,
    orThrow invalid: (_ file: String, _ reason: String) -> TLSError
  ) throws(TLSError) -> Value {
    let bytes = try TLSFiles.content(of: file, bytesMax: bytesMax)
    do {
      return try parse(bytes)
    } catch {
      throw invalid(file, error.reason)
    }
  }

  private static func certificates(
    in bytes: [UInt8]
  ) throws(InvalidContent) -> [Certificate] {
    let blocks = try PEMFile(bytes).blocks
    let found = blocks.filter { certificateLabels.contains($0.label) }
    guard !found.isEmpty else {
      throw InvalidContent(reason: missing("certificate", blocks))
    }
    var certificates: [Certificate] = []
    for (index, block) in found.enumerated() {
      guard let certificate = block.content.flatMap(Certificate.init(derEncoded:)) else {
        throw InvalidContent(
          reason: found.count == 1
            ? "the certificate is malformed"
            : "certificate \(index + 1) of \(found.count) is malformed"
        )
      }
      certificates.append(certificate)
    }
    return certificates
  }

  /// The first private key of a PEM text.
  static func keyBlock(in bytes: [UInt8]) throws(InvalidContent) -> PEMBlock {
    let blocks = try PEMFile(bytes).blocks
    guard let block = blocks.first(where: { $0.label.hasSuffix("PRIVATE KEY") }) else {
      throw InvalidContent(reason: missing("private key", blocks))
    }
    guard !block.isEncrypted else {
      throw InvalidContent(
        reason: "the private key is encrypted, which is not supported; "
          + "decrypt it with openssl pkey"
      )
    }
    return block
  }

  private static func key(in bytes: [UInt8]) throws(InvalidContent) -> NIOSSLPrivateKey {
    let block = try keyBlock(in: bytes)
    guard let key = try? NIOSSLPrivateKey(bytes: block.text, format: .pem) else {
      throw InvalidContent(reason: "the private key is malformed or of an unknown type")
    }
    return key
  }

  private static func missing(_ what: String, _ blocks: [PEMBlock]) -> String {
    let labels = Set(blocks.map(\.label)).sorted().joined(separator: ", ")
    return "no \(what) found, only \(labels); are the certificate and key files swapped?"
  }

  /// Puts the certificate first that has signed none of the others. A chain that begins with it stays as
  /// it is.
  private static func ordered(_ chain: [Certificate]) -> [Certificate] {
    guard chain.count > 1 else { return chain }
    let leaf = chain.indices.first { index in
      !chain.indices.contains { $0 != index && chain[$0].issuer == chain[index].subject }
    }
    guard let leaf, leaf > 0 else { return chain }
    // The rest from the leaf upwards: a misordered file is usually reversed.
    return [chain[leaf]] + chain[..<leaf].reversed() + chain[(leaf + 1)...]
  }
}
