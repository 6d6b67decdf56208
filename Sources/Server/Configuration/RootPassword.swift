import MartletBcrypt
import MartletCrypto
import MartletFiles

/// The password with which a member creates the user root. Descriptions and errors never contain it.
package struct RootPassword: Hashable, Sendable, CustomStringConvertible {
  private let bytes: [UInt8]
  /// The variable or the file that it comes from.
  package let description: String

  package init(file path: String) throws(ConfigurationError) {
    let bytes: [UInt8]
    do {
      bytes = try EditedFile.value(path)
    } catch {
      throw .invalid("cannot read the root password in \(path): \(error).")
    }
    try self.init(bytes, origin: path)
  }

  init(_ bytes: [UInt8], origin: String) throws(ConfigurationError) {
    guard (1...Bcrypt.passwordBytesMax).contains(bytes.count), !bytes.contains(0) else {
      throw .invalid(
        "the root password in \(origin) must have 1 to \(Bcrypt.passwordBytesMax) bytes, and no zero byte."
      )
    }
    let text = String(decoding: bytes, as: UTF8.self)
    let defect: String? =
      if text.last?.isWhitespace == true {
        "ends with white space"
      } else if text.first?.isWhitespace == true {
        "begins with white space"
      } else {
        text.contains(where: \.isNewline) ? "has several lines" : nil
      }
    if let defect {
      throw .invalid(
        "the root password in \(origin) \(defect). Remove everything but the password itself."
      )
    }
    self.bytes = bytes
    description = origin
  }

  /// Nil if the cost is out of range.
  package func hash(cost: Int) -> [UInt8]? {
    Bcrypt.hash(bytes, cost: cost, salt: Array(SecretKey.random().bytes.prefix(Bcrypt.saltBytes)))
  }

  package func matches(_ hash: [UInt8]) -> Bool { Bcrypt.hash(bytes, as: hash) == hash }
}
