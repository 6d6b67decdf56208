import Foundation
import MartletTLS
import MartletX509
import Testing

@Suite struct RevocationListTests {
  private static let serials: [SerialNumber] = [
    .init(bytes: [1]), .init(bytes: [0x80]), .init(bytes: [0xff, 0]),
    .init(bytes: Array(repeating: 0xab, count: 20)),
  ]

  @Test(arguments: [true, false])
  func derAndPEMSayTheSame(hasNextUpdate: Bool) throws {
    let authority = try Authority()
    let bytes = try authority.revocationList(Self.serials, hasNextUpdate: hasNextUpdate)
    let lines = Data(bytes).base64EncodedString(options: [
      .lineLength64Characters, .endLineWithLineFeed,
    ])
    let text = "-----BEGIN X509 CRL-----\n\(lines)\n-----END X509 CRL-----\n"
    for content in [bytes, Array(text.utf8)] {
      let list = try RevocationList(content, authorities: [authority.trusted])
      #expect(list.count == Self.serials.count)
      #expect(list.isVerified)
      for serial in Self.serials {
        #expect(list.contains(serial: serial.bytes), "\(serial)")
        #expect(list.contains(serial: [0] + serial.bytes), "a zero in front changes nothing")
      }
      #expect(!list.contains(serial: [2]))
      #expect(!list.contains(serial: [0xff]))
      #expect(!list.contains(serial: [1, 0]))
    }
  }

  @Test func anEmptyListRevokesNothing() throws {
    let authority = try Authority()
    let list = try RevocationList(
      try authority.revocationList([]),
      authorities: [authority.trusted]
    )
    #expect(list.count == 0)
    #expect(!list.contains(serial: [1]))
  }

  @Test func aForgedListIsRefused() throws {
    let authority = try Authority()
    let forged = try authority.revocationList([.init(bytes: [7])], signer: try Authority().key)
    let error = #expect(throws: InvalidContent.self) {
      try RevocationList(forged, authorities: [authority.trusted])
    }
    #expect(error?.reason.contains("signature") == true)
    // The signature cannot be checked if the issuer is unknown.
    let list = try RevocationList(forged, authorities: [try Authority("other").trusted])
    #expect(!list.isVerified)
    #expect(list.contains(serial: [7]))
  }

  @Test func aSignatureOfAnUnknownKindIsNotChecked() throws {
    let authority = try Authority()
    var list = try authority.revocationList([.init(bytes: [7])])
    // ecdsa-with-SHA256, once for the content and once for the signature, becomes something that does not exist.
    let kind: [UInt8] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, 0x02]
    let places = list.indices.filter { list[$0...].starts(with: kind) }
    #expect(places.count == 2)
    for place in places { list[place + kind.count - 1] = 0x7f }
    let taken = try RevocationList(list, authorities: [authority.trusted])
    #expect(!taken.isVerified)
    #expect(taken.contains(serial: [7]))
  }

  @Test func aListThatIsNoneIsRefused() throws {
    let authority = try Authority()
    let good = try authority.revocationList(Self.serials)
    let others: [[UInt8]] = [
      [], [0x30], [0x30, 0], Array("nonsense".utf8), [0xff, 0xfe],
      Array(try authority.pem.utf8), good.dropLast(), Array(good.prefix(40)), good + [0],
    ]
    for bytes in others {
      #expect(throws: InvalidContent.self, "\(bytes.prefix(20))") {
        try RevocationList(bytes, authorities: [authority.trusted])
      }
    }
  }

  /// A list with changed bytes is refused, or is not verified, or still says the same.
  @Test func changedBytesNeverCrash() throws {
    let authority = try Authority()
    let good = try authority.revocationList(Self.serials)
    for index in good.indices {
      for bit in [UInt8(1), 0x20, 0x80] {
        var bytes = good
        bytes[index] ^= bit
        guard let list = try? RevocationList(bytes, authorities: [authority.trusted]) else {
          continue
        }
        // Only changes to the signature's algorithm and to the issuer's name may go unnoticed. Then
        // the list counts as not verified.
        let isSame = Self.serials.allSatisfy { list.contains(serial: $0.bytes) }
        #expect(!list.isVerified || isSame, "byte \(index), bit \(bit)")
      }
    }
  }
}
