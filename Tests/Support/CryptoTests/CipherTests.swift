import MartletCrypto
import Testing

private func seal(_ text: [UInt8], _ associated: [UInt8], _ cipher: Cipher) -> [UInt8] {
  var sealed = [UInt8](repeating: 0, count: text.count + Cipher.overheadBytes)
  text.withUnsafeBytes { text in
    associated.withUnsafeBytes { cipher.seal(text, boundTo: $0, into: &sealed) }
  }
  return sealed
}

private func open(_ sealed: [UInt8], _ associated: [UInt8], _ cipher: Cipher) -> [UInt8]? {
  var text = [UInt8](repeating: 0, count: sealed.count + 1)
  let isOpen = sealed.withUnsafeBytes { sealed in
    associated.withUnsafeBytes { cipher.open(sealed, boundTo: $0, into: &text) }
  }
  return isOpen ? Array(text.prefix(sealed.count - Cipher.overheadBytes)) : nil
}

@Suite struct CipherTests {
  /// Test case 14 of the GCM specification: key, nonce and plaintext are all zeros.
  @Test func opensAPublishedMessage() throws {
    let key = try #require(SecretKey([UInt8](repeating: 0, count: 32)))
    let rest: [UInt64] = [
      0xcea7_403d_4d60_6b6e, 0x074e_c5d3_baf3_9d18, 0xd0d1_c8a7_9999_6bf0, 0x265b_98b5_d48a_b919,
    ]
    let sealed =
      [UInt8](repeating: 0, count: 12)
      + rest.flatMap { withUnsafeBytes(of: $0.bigEndian, Array.init) }
    #expect(open(sealed, [], Cipher(key)) == [UInt8](repeating: 0, count: 16))
  }

  @Test(arguments: [0, 1, 100]) func anyChangeIsNoticed(count: Int) {
    let cipher = Cipher(.random())
    let text = [UInt8](repeating: 7, count: count)
    let sealed = seal(text, [1, 2], cipher)
    for bit in 0..<sealed.count * 8 {
      var changed = sealed
      changed[bit / 8] ^= 1 << (bit % 8)
      #expect(open(changed, [1, 2], cipher) == nil)
    }
    #expect(open(sealed, [1, 3], cipher) == nil)
    #expect(open(sealed.dropLast(), [1, 2], cipher) == nil)
    #expect(open(sealed, [1, 2], Cipher(.random())) == nil)
    #expect(open(sealed, [1, 2], cipher) == text)
  }

  @Test func noncesDifferWithinAndBetweenObjects() {
    let key = SecretKey.random()
    let nonces = (0..<30).flatMap { _ in
      let cipher = Cipher(key)
      return (0..<30).map { _ in Array(seal([], [], cipher).prefix(12)) }
    }
    #expect(Set(nonces).count == nonces.count)
  }

  @Test func derivedKeysDependOnLabelAndSalt() {
    let key = SecretKey.random()
    let all = [key, key.derived(for: "a"), key.derived(for: "b"), key.derived(for: "a", salt: [1])]
    #expect(Set(all.map(\.bytes)).count == all.count)
    #expect(key.derived(for: "a").bytes == all[1].bytes)
  }
}
