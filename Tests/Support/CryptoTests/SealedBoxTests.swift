import MartletCrypto
import Testing

@Suite("Encryption for the holder of a key")
struct SealedBoxTests {
  private let key = [UInt8](1...32)

  @Test func onlyTheRightKeyAndLabelOpenAnUnchangedMessage() throws {
    let message = Array("the private key of an authority".utf8)
    let publicKey = try #require(SealedBox.publicKey(of: key))
    let sealed = try #require(SealedBox.seal(message, for: publicKey, label: "a"))
    #expect(SealedBox.open(sealed, with: key, label: "a") == message)
    #expect(sealed.firstRange(of: message.prefix(8)) == nil)
    #expect(SealedBox.open(sealed, with: key, label: "b") == nil)
    #expect(SealedBox.open(sealed, with: key.reversed(), label: "a") == nil)
    for index in sealed.indices {
      var changed = sealed
      changed[index] ^= 1
      #expect(SealedBox.open(changed, with: key, label: "a") == nil)
      #expect(SealedBox.open(Array(sealed[..<index]), with: key, label: "a") == nil)
    }
  }

  /// The first message of the RFC's test-vectors.json for mode 0, KEM 32, KDF 1 and AEAD 2.
  @Test func theVectorOfRFC9180Opens() {
    let key = bytes("497b4502664cfea5d5af0b39934dac72242a74f8480451e1aee7d6a53320333d")
    let publicKey = bytes("430f4b9859665145a6b1ba274024487bd66f03a2dd577d7753c68d7d7d00c00c")
    let sealed = bytes(
      "6c93e09869df3402d7bf231bf540fadd35cd56be14f97178f0954db94b7fc256",
      "e5d84cd531cfb583096e7cfa9641bd3079cf3a91cda813c52deb5f512be9931980a41de125a925cdad859d5b7a"
    )
    #expect(SealedBox.publicKey(of: key) == publicKey)
    let opened = SealedBox.open(
      sealed,
      with: key,
      label: "Ode on a Grecian Urn",
      associated: Array("Count-0".utf8)
    )
    #expect(opened == Array("Beauty is truth, truth beauty".utf8))
  }

  /// Sealed by the code of release 0.5.0, which used BoringSSL.
  @Test func releasedBoxesOpen() {
    let boxes = [
      "": bytes(
        "a19fb9c5e2e925bfb9a8d0dedef030600a1236af539ef4cc4108767b1214075f",
        "cd1b710b4e7bb7ea10d03cf492059023"
      ),
      "the private key of an authority": bytes(
        "6e8092aff7cfc99e820ee3f65d82883bb630c6918fed4a50d0d872ce7bbfc751",
        "bc864b27294a685eb9b766f53cbd4e6b76c316a906b690092ffc7d376de210c0",
        "5c56a685442cbb394860639d90f3ee"
      ),
    ]
    for (message, sealed) in boxes {
      #expect(SealedBox.open(sealed, with: key, label: "authority 1") == Array(message.utf8))
    }
  }

  private func bytes(_ hex: String...) -> [UInt8] {
    let digits = hex.joined().compactMap(\.hexDigitValue)
    return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
  }

  @Test func invalidKeysAreRejected() {
    #expect(SealedBox.publicKey(of: [1]) == nil)
    for publicKey in [[], [1], [UInt8](repeating: 0, count: 32)] {
      #expect(SealedBox.seal([1], for: publicKey, label: "") == nil)
    }
  }
}
