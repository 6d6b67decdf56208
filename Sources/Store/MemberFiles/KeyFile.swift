import Glibc
import MartletBase
package import MartletCrypto
import MartletFiles

/// The operator's key, `--encryption-key-file`, which wraps a member's data key. `FORMAT.md` lists the accepted forms.
package struct KeyFile: Sendable {
  package let path: String
  package let key: SecretKey
  /// Whether it can be read again, which a pipe cannot.
  let isRegular: Bool
  /// A message for the operator if every user of the machine may read the file.
  package let warning: String?

  static let sizeBytesMax = 4096

  /// Throws `keyFile`. The message never quotes the content.
  package init(reading path: String) throws(DataDirectoryError) {
    self.path = path
    let bytes: [UInt8]
    do throws(FileError) {
      let file = try OpenFile(reading: path)
      bytes = try file.read(bytesMax: Self.sizeBytesMax + 1)
      isRegular = file.isRegular
      warning =
        file.isRegular && file.isReadableByAll
        ? "the encryption key file \(path) is readable by all users; restrict it with `chmod o-r`"
        : nil
      // A key that was written a moment ago must survive a crash before data depends on it.
      if file.isRegular, (try? file.sync()) != nil {
        try? Files.syncDirectory(Files.parent(of: path))
      }
    } catch {
      guard path.hasPrefix("/") || Self.key(inText: path) == nil else {
        throw .keyFile("(not shown)", reason: "expected the path of a file, found a key itself")
      }
      throw .keyFile(path, reason: error.reason)
    }
    guard let key = Self.key(in: bytes) else {
      let found = bytes.isEmpty ? "the file is empty" : "the content is not a key"
      throw .keyFile(
        path,
        reason: "\(found); expected one key of 256 bits, as 64 hexadecimal digits or base64 in "
          + "UTF-8, or as 32 random bytes. `martletutl key generate` creates one"
      )
    }
    self.key = key
  }

  /// Writes a new random key to a file that only its owner can read. Throws `keyFile`, also if the file exists.
  package static func generate(at path: String) throws(DataDirectoryError) {
    let digits = Hex.encode(SecretKey.random().bytes)
    var isCreated = false
    do throws(FileError) {
      let file = try OpenFile(creating: path)
      isCreated = true
      try file.write(Array("\(digits)\n".utf8))
      try file.sync()
      try Files.syncDirectory(Files.parent(of: path), .ifPossible)
    } catch {
      if isCreated { try? Files.remove(path) }
      let exists = error.code == EEXIST
      throw .keyFile(path, reason: exists ? "it exists, and is never overwritten" : error.reason)
    }
  }

  private static func key(in bytes: [UInt8]) -> SecretKey? {
    guard bytes.count <= sizeBytesMax else { return nil }
    let text = try? EditedFile.text(of: bytes)
    if let text, let key = key(inText: text) { return key }
    // A password of 32 characters is not a random key. Random bytes pass for text less than once in 10^11 times.
    let isPassword =
      text?.utf8.allSatisfy(isPlainText) == true
      || (String(validating: bytes, as: UTF8.self) != nil
        && bytes.allSatisfy { $0 >= 0x80 || isPlainText($0) })
    let lineEnds: [[UInt8]] = [[], [0x0A], [0x0D, 0x0A]]
    guard !isPassword, bytes.contains(where: { $0 != 0 }),
      lineEnds.contains(Array(bytes.dropFirst(SecretKey.byteCount)))
    else { return nil }
    return SecretKey(Array(bytes.prefix(SecretKey.byteCount)))
  }

  private static func isPlainText(_ byte: UInt8) -> Bool {
    (0x20..<0x7F).contains(byte) || (0x09...0x0D).contains(byte)
  }

  private static func key(inText text: String) -> SecretKey? {
    let lines = text.split(whereSeparator: \.isNewline)
    var word = lines.map { $0.prefix { $0 != "#" }.filter { !$0.isWhitespace } }.joined()[...]
    if let quote = word.first, "\"'".contains(quote), word.last == quote {
      word = word.dropFirst().dropLast()
    }
    let digits = word.dropFirst(word.hasPrefix("0x") ? 2 : 0).filter { $0 != ":" }
    return Hex.decode(digits).flatMap { SecretKey($0) }
      ?? Base64.decode(word.utf8).flatMap { SecretKey($0) }
  }
}
