import MartletBase
import MartletCrypto
import MartletFiles

/// The file with the private key that decrypts the authorities in a backup: 64 hexadecimal digits, as in an encryption
/// key file.
struct RecoveryKeyFile {
  let publicKey: [UInt8]
  /// Whether the file did not exist before.
  private let isNew: Bool
  private let path: String

  /// Reads the file, or creates it with a new key. The file is durable before the cluster depends on it.
  init(_ path: String) throws {
    guard !path.isEmpty else {
      throw Failure.badArguments("the name of the recovery key's file is empty")
    }
    guard path != "-" else {
      throw Failure.badArguments("the recovery key needs a file, and is not printed")
    }
    self.path = path
    isNew = !Files.isTaken(path)
    let text: String
    do {
      if isNew {
        let digits = Hex.encode((0..<SealedBox.keyBytes).map { _ in UInt8.random(in: 0 ... .max) })
        let file = try AtomicFile.replacing(path, suffix: ".part", permissions: 0o600)
        try file.temporary.write(Array("\(digits)\n".utf8))
        try file.commit(.ifPossible)
      }
      text = try EditedFile.lenientText(path)
    } catch {
      throw Failure(.inputOutput, "the recovery key in \(path): \(error)")
    }
    let lines: [Substring] = text.split(whereSeparator: \.isNewline)
    let digits: [Character] = lines.flatMap { $0.prefix { $0 != "#" } }.filter { !$0.isWhitespace }
    guard let bytes = Hex.decode(String(digits)), bytes.count == SealedBox.keyBytes,
      bytes.contains(where: { $0 != 0 }), let key = SealedBox.publicKey(of: bytes)
    else {
      throw Failure.badArguments(
        "\(path) does not contain a key of 64 hexadecimal digits; name a new file to generate one"
      )
    }
    publicKey = key
  }

  /// Call it when the cluster has accepted the key.
  func announce() {
    guard isNew else { return }
    Streams.print(
      "Created the recovery key in \(path). Keep it secret and apart from the backup, and restart "
        + "every standby with it."
    )
  }
}
