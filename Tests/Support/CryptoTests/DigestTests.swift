import MartletCrypto
import Testing

@Suite struct DigestTests {
  static func hexadecimal(_ bytes: [UInt8]) -> String {
    bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
  }

  /// The examples of FIPS 180.
  @Test func knownHashes() {
    let text = Array("abc".utf8)
    #expect(Self.hexadecimal(Digest.of(text, .sha1)) == "a9993e364706816aba3e25717850c26c9cd0d89d")
    #expect(
      Self.hexadecimal(Digest.of(text, .sha256))
        == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
    )
    #expect(Self.hexadecimal(Digest.of([], .sha1)) == "da39a3ee5e6b4b0d3255bfef95601890afd80709")
    for algorithm in [Digest.Algorithm.sha1, .sha256] {
      #expect(Digest.of(text, algorithm).count == algorithm.byteCount)
    }
  }

  @Test func copiesAndValuesEndNothing() {
    func add(_ text: String, to digest: inout Digest) {
      Array(text.utf8).withUnsafeBytes { digest.add($0) }
    }
    var first = Digest(.sha256)
    add("a", to: &first)
    var second = first
    #expect(first.value == Digest.of(Array("a".utf8), .sha256))
    add("b", to: &first)
    add("c", to: &second)
    #expect(first.value == Digest.of(Array("ab".utf8), .sha256))
    #expect(second.value == Digest.of(Array("ac".utf8), .sha256))
    #expect(second.value == second.value)
  }
}
