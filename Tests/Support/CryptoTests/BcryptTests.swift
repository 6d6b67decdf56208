import MartletBcrypt
import Testing

@Suite struct BcryptTests {
  /// A member checks the password of an unknown user with a setting alone.
  @Test func aSettingHashesLikeTheHashThatBeginsWithIt() throws {
    let password = Array("secret".utf8)
    let setting = try #require(Bcrypt.setting(cost: 5, salt: Array(0..<16)))
    let hash = try #require(Bcrypt.hash(password, as: setting))
    #expect(setting.starts(with: "$2a$05$".utf8))
    #expect(hash.starts(with: setting) && hash.count == 60)
    #expect(Bcrypt.hash(password, as: hash) == hash)
  }
}
