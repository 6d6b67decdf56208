package import MartletCrypto

/// For files that are encrypted as a whole.
extension Cipher {
  package func seal(_ plaintext: [UInt8], boundTo associated: [UInt8] = []) -> [UInt8] {
    var sealed = [UInt8](repeating: 0, count: plaintext.count + Self.overheadBytes)
    sealed.withUnsafeMutableBytes { target in
      guard let target = target.baseAddress else { return }
      plaintext.withUnsafeBytes { plaintext in
        associated.withUnsafeBytes { seal(plaintext, boundTo: $0, into: target) }
      }
    }
    return sealed
  }

  /// Returns nil if the message or the associated data were changed, or the key is another one.
  package func open(_ sealed: [UInt8], boundTo associated: [UInt8] = []) -> [UInt8]? {
    var plaintext = [UInt8](repeating: 0, count: sealed.count)
    let isOpened = plaintext.withUnsafeMutableBytes { target in
      guard let target = target.baseAddress else { return false }
      return sealed.withUnsafeBytes { sealed in
        associated.withUnsafeBytes { open(sealed, boundTo: $0, into: target) }
      }
    }
    guard isOpened else { return nil }
    plaintext.removeLast(Self.overheadBytes)
    return plaintext
  }
}
