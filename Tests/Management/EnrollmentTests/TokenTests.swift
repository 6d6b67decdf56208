import MartletBase
import MartletCrypto
import MartletEnrollment
import MartletMembership
import Testing

struct TokenTests {
  let key = SecretKey.random()
  let invitation = Invitation(
    memberID: MemberID(0xabc),
    expires: 1_800_000_000,
    isReadReplica: true
  )

  func token() throws -> JoinToken {
    JoinToken(
      fingerprint: SecretKey.random().bytes,
      secret: invitation.signed(with: key),
      urls: try ServerURL.list("https://10.0.0.1:2379,https://[::1]:1,https://a.example:443")
    )
  }

  @Test func aTokenSurvivesCopying() throws {
    let token = try token()
    let text = token.text
    #expect(text.allSatisfy { $0.isLetter || $0.isNumber || "-_.".contains($0) })
    for copy in [text, "\u{FEFF}\(text)\r\n", "\"\(text.prefix(60))\n  \(text.dropFirst(60))\""] {
      #expect(try JoinToken(copy) == token)
    }
  }

  @Test func everyTruncationIsRejected() throws {
    let text = try token().text
    for length in 0..<text.count {
      #expect(throws: SetupError.self) { try JoinToken(String(text.prefix(length))) }
    }
  }

  @Test func onlyTheSigningKeyVerifiesAnInvitation() {
    let secret = invitation.signed(with: key)
    #expect(Invitation(secret: secret, verifyingWith: key) == invitation)
    #expect(Invitation(secret: secret, verifyingWith: .random()) == nil)
  }

  @Test func everyChangeOfASecretIsRejected() {
    for isReadReplica in [false, true] {
      var invitation = invitation
      invitation.isReadReplica = isReadReplica
      let secret = invitation.signed(with: key)
      for index in secret.indices {
        #expect(Invitation(secret: Array(secret[..<index]), verifyingWith: key) == nil)
        for bit in 0..<8 {
          var changed = secret
          changed[index] ^= 1 << bit
          #expect(Invitation(secret: changed, verifyingWith: key) == nil)
        }
      }
      #expect(Invitation(secret: secret + [0], verifyingWith: key) == nil)
    }
  }
}
