import MartletBase
import MartletCrypto
import Testing

@Suite("Keys that sign tokens")
struct SignatureKeyTests {
  struct Sample: Sendable, CustomTestStringConvertible {
    var algorithm: SignatureAlgorithm
    var privateKey: String
    var publicKey: String
    /// Of `message`, in base64, made by another library (cryptography for Python).
    var signature: String
    var testDescription: String { algorithm.rawValue }

    var bytes: [UInt8] { Base64.decode(signature.utf8) ?? [] }
  }

  static let message = Array("a message".utf8)

  static let samples = [
    Sample(
      algorithm: .rs256,
      privateKey: TestKeys.rsaPrivate,
      publicKey: TestKeys.rsaPublicOld,
      signature: """
        iXUcuzsR4vO+5m6O2GJPsE2lhdJ8Qmp1HQsalHwxgi26ny8PuZISZ9NosurwUISdSuCL/Qsk+3I+Ce47jjkzR7J/3MG3DbSJ
        Q0PtGHJyedGiLPO0kxQ9wf8MELegJcfT5gFBWRm7/NNtiLyCxIJ4o11iQMyI2qYeF5aAFM4oYGpuvuiYTZNJMGQHPArZfW5J
        xuo4IcAgJT2wLOtacumeFltuo9+5p1/ddiGfduMcDFkZMKkY5pgmV/Lj33OkcHgGRWamJFwQh/T6fHLuNou4cE1uVZlYm8yz
        yeauf3iOyKBcO/1Qob1yU+Q5NrH0x7YmxmjVCyRrS6xm7IoFl/aCqw==
        """
    ),
    Sample(
      algorithm: .ps384,
      privateKey: TestKeys.rsaPrivate,
      publicKey: TestKeys.rsaPublic,
      signature: """
        lYR4XQY5MILU4Q1U38sVQfuFmcDZWLbUR1ScbzGyRlAazEPQyEv1HNUm9FBQJtTUc4AgsViCggac3r9i6pC+fjKdDgA9dFXe
        gq+k5xZLbO3RiyQt2qYNRQPkh32iFx3UsyOqqONd28EwnBu2tahrloiLtBqGRwqoR7qNR/M+xYg6Mapwxwh6LcBHf953b935
        V906RbM9FYW4P6K4Epdb7W9TX6KwFtede1XOo4gFPU0yvkifZ8NvosYmUFA49qM+DauGjss+JYfk2/AeJytx36ton2nIYSBA
        Pnm0ditAVL4oB1ZKl+HZezT+r5k77nfSKFU140cwBAj3kyYXd+Zh3g==
        """
    ),
    Sample(
      algorithm: .es256,
      privateKey: TestKeys.p256Private,
      publicKey: TestKeys.p256Certificate,
      signature: """
        Yf3vn1KdmX+byV1t+2bnmPIxnfA3sbvsSTK4ZSIEy+uzm1Viv9bcDImY4Y6LlhJFs5JZTBwvI5Kj3mPMKQQHmg==
        """
    ),
    Sample(
      algorithm: .es384,
      privateKey: TestKeys.p384Private,
      publicKey: TestKeys.p384Public,
      signature: """
        2f1OY2QaH3QaHiJ+PgXmsQo71EfnMM7K8R41PaTCwjcapzHfhS7qKBlWctclSQk95V1cI/MXRnTSOcIU7ntsVMqRaW1ikWkV
        y8IqDy+yxMkCMUcpV0Tui4cBQ8x0T54s
        """
    ),
    Sample(
      algorithm: .es512,
      privateKey: TestKeys.p521Private,
      publicKey: TestKeys.p521Public,
      signature: """
        ACG9MNdCNsVE8SJO7/4H+BOc7mkOi8SMtpjdqZwZYkLqURSX17H/14nPGd66dTmpZqO9rKrZGnibrNi9r+Trj4b1Ae3/hiP+
        RLsVTyquUazEvVFpQ5rEghO5QoaSZnwmIdl0E3hwPhUbfVxhtmFZPPBx1NIqGQGm69Vpu3g1iDxxiKnN
        """
    ),
    Sample(
      algorithm: .eddsa,
      privateKey: TestKeys.ed25519Private,
      publicKey: TestKeys.ed25519Public,
      signature: """
        3wdiL0/lM86oAE+BdUZQIya0diVraJByxiMpY8D5pJi060WsDbjCXy62qjsdMl03XHZ90M3+oOvRRvHCFzWZBQ==
        """
    ),
    Sample(
      algorithm: .hs256,
      privateKey: "a secret",
      publicKey: "a secret",
      signature: "42prxt9evJGTABWJNwS0OuV+YPDPxvlRMehZlvNkxqs="
    ),
  ]

  @Test(
    "signatures of another library are taken, and those of other messages are not",
    arguments: samples
  )
  func foreign(_ sample: Sample) throws {
    let key = try SignatureKey(Array(sample.publicKey.utf8), .publicKey, for: sample.algorithm)
    #expect(key.isSignature(sample.bytes, of: Self.message))
    #expect(!key.isSignature(sample.bytes, of: Self.message + [0]))
    #expect(!key.isSignature([], of: Self.message))
    #expect(!key.isSignature(sample.bytes + [0], of: Self.message))
    #expect(!key.isSignature(sample.bytes.map { _ in 0 }, of: Self.message))
  }

  @Test("a signature is checked with either half of the pair", arguments: samples)
  func own(_ sample: Sample) throws {
    let signer = try SignatureKey(Array(sample.privateKey.utf8), .privateKey, for: sample.algorithm)
    let other = try SignatureKey(Array(sample.publicKey.utf8), .publicKey, for: sample.algorithm)
    // The numbers in a signature of an elliptic curve are sometimes shorter than their places.
    for number in 0..<20 {
      let message = Self.message + [UInt8(number)]
      let signature = try signer.signature(of: message)
      #expect(signature.count == sample.bytes.count)
      #expect(signer.isSignature(signature, of: message))
      #expect(other.isSignature(signature, of: message))
    }
  }

  @Test(
    "a key of another kind is refused",
    arguments: [
      (TestKeys.rsaPrivate, SignatureAlgorithm.es256, "not an ECDSA key"),
      (TestKeys.p256Private, .es384, "curve is not secp384r1"),
      (TestKeys.p256Private, .rs256, "not an RSA key"), (TestKeys.p256Private, .eddsa, "Ed25519"),
      (TestKeys.rsaPublic, .rs256, "cannot be read"), ("", .rs256, "cannot be read"),
    ]
  )
  func refused(pem: String, algorithm: SignatureAlgorithm, reason: String) {
    let failure = #expect(throws: SignatureKey.Failure.self) {
      try SignatureKey(Array(pem.utf8), .privateKey, for: algorithm)
    }
    #expect(failure?.description.contains(reason) == true, "\(failure?.description ?? "")")
  }
}
