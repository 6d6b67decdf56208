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

  @Test func invalidKeysAreRejected() {
    #expect(SealedBox.publicKey(of: [1]) == nil)
    for publicKey in [[], [1], [UInt8](repeating: 0, count: 32)] {
      #expect(SealedBox.seal([1], for: publicKey, label: "") == nil)
    }
  }
}
