import CMartletCrypt
import Glibc

/// Hashes of passwords, by the system's libcrypt.
package enum Bcrypt {
  /// The number of bytes of a password that count. A longer one cannot be set, but one from etcd 3.4 or an earlier release
  /// still logs in.
  package static let passwordBytesMax = 72
  package static let saltBytes = 16

  /// Hashes a password, which takes 2^`cost` rounds. Nil when it contains a zero byte, at which bcrypt would cut
  /// it off.
  package static func hash(_ password: [UInt8], cost: Int, salt: [UInt8]) -> [UInt8]? {
    setting(cost: cost, salt: salt).flatMap { hash(password, as: $0) }
  }

  /// The beginning of a hash, which holds its cost and its salt. Nil if either is invalid.
  package static func setting(cost: Int, salt: [UInt8]) -> [UInt8]? {
    var setting = [CChar](repeating: 0, count: Int(CRYPT_GENSALT_OUTPUT_SIZE))
    let made = salt.withUnsafeBytes { salt in
      crypt_gensalt_rn(
        "$2a$",
        UInt(cost),
        salt.baseAddress?.assumingMemoryBound(to: CChar.self),
        Int32(salt.count),
        &setting,
        Int32(setting.count)
      )
    }
    guard made != nil else { return nil }
    return setting.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
  }

  /// Hashes a password with the cost and the salt of `setting`, which may also be an existing hash.
  package static func hash(_ password: [UInt8], as setting: [UInt8]) -> [UInt8]? {
    guard !password.contains(0), setting.starts(with: Array("$2".utf8)) else { return nil }
    let phrase = (password.prefix(passwordBytesMax) + [0]).map { CChar(bitPattern: $0) }
    let settingText = (setting + [0]).map { CChar(bitPattern: $0) }
    // The library needs some 32 KiB of working memory, which the caller has to clear.
    let data = UnsafeMutableRawPointer.allocate(
      byteCount: MemoryLayout<crypt_data>.size,
      alignment: MemoryLayout<crypt_data>.alignment
    )
    memset(data, 0, MemoryLayout<crypt_data>.size)
    defer {
      explicit_bzero(data, MemoryLayout<crypt_data>.size)
      data.deallocate()
    }
    let size = Int32(MemoryLayout<crypt_data>.size)
    guard let result = crypt_rn(phrase, settingText, data, size) else { return nil }
    return [UInt8](UnsafeRawBufferPointer(start: result, count: strlen(result)))
  }
}
