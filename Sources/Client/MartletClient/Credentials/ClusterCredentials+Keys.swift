import MartletBase
import MartletCrypto
import MartletTLS

// Keys that are generated on the caller's machine. Only their public parts are sent.
extension ClusterCredentials {
  /// The key of a client certificate.
  public struct KeyPair: Sendable, CustomStringConvertible {
    /// In PEM: the content of `ClientConfiguration.TLS.keyFile`.
    public let privateKey: String
    /// In PEM.
    public let publicKey: String

    /// Generates a P-256 key.
    public init() throws(ClientError) {
      do {
        let key = try GeneratedKey()
        privateKey = key.privateKey
        publicKey = key.publicKey
      } catch {
        throw ClientError(.other, "cannot generate a key: \(error)", outcome: .notDone)
      }
    }

    /// Omits the private key.
    public var description: String { "KeyPair(P-256)" }
  }

  /// The key that decrypts the certificate authorities in a backup or snapshot.
  public struct RecoveryKey: Sendable, CustomStringConvertible {
    /// The private key as 64 hexadecimal digits: the content of the file for `--recovery-key-file`.
    public let privateKey: String
    /// An X25519 public key.
    public let publicKey: [UInt8]

    /// Generates a key.
    public init() throws(ClientError) {
      try self.init(bytes: (0..<SealedBox.keyBytes).map { _ in UInt8.random(in: .min ... .max) })
    }

    /// Reads the content of a key file, ignoring white space. Throws `invalidArgument`.
    public init(privateKey text: String) throws(ClientError) {
      guard let bytes = Hex.decode(text.filter { !$0.isWhitespace }),
        bytes.count == SealedBox.keyBytes
      else { throw Self.invalid }
      try self.init(bytes: bytes)
    }

    private init(bytes: [UInt8]) throws(ClientError) {
      guard bytes.contains(where: { $0 != 0 }), let key = SealedBox.publicKey(of: bytes) else {
        throw Self.invalid
      }
      privateKey = Hex.encode(bytes)
      publicKey = key
    }

    private static let invalid: ClientError = .invalid(
      "a recovery key consists of 64 hexadecimal digits, which are not all 0"
    )

    /// Omits the private key.
    public var description: String { "RecoveryKey(X25519)" }
  }
}
