import Glibc
import MartletBase
import MartletCrypto
import MartletFiles
import MartletMemberFiles
import Testing

private let key = (0..<32).map { UInt8(255 - 7 * $0) }
private let pairs = key.map { String(String(0x100 + Int($0), radix: 16).dropFirst()) }
private let hex = pairs.joined()
private let base64 = Base64.encode(key)

private let texts: [String] = [
  hex, "\(hex)\n", "\(hex)\r\n\r\n", "\u{FEFF}\(hex)\n", "  \(hex.uppercased())\t\n", "0x\(hex)",
  "\"\(hex)\"\n", "# production\r\n\(hex) # 2026\r\n", "\(hex.prefix(60))\n\(hex.suffix(4))\n",
  pairs.joined(separator: ":"), pairs.joined(separator: " "), "\(base64)\n",
  Base64.encode(key, isPadded: false),
]
private let utf16: [UInt8] = [0xFF, 0xFE] + "\(hex)\r\n".utf8.flatMap { [$0, 0] }
private let accepted: [[UInt8]] = texts.map { Array($0.utf8) } + [key, key + [0x0A], utf16]

private let wrongTexts: [String] = [
  "", "\n", String(hex.dropLast()), "\(hex)0", "\(hex)\n\(hex)\n", String(hex.prefix(32)),
  "\(hex.prefix(32))\n", "g\(hex.dropFirst())", "correct horse battery staple ok\n",
  "пароль-пароль-123456", Base64.encode(Array(key.prefix(16))), "\"",
]
private let wrongBytes: [[UInt8]] = [
  Array(key.dropLast()), key + [1], Array(repeating: 0, count: 32),
]
private let rejected: [[UInt8]] = wrongTexts.map { Array($0.utf8) } + wrongBytes

@Suite struct KeyFileTests {
  @Test(arguments: accepted) func readsTheKey(_ content: [UInt8]) throws {
    let folder = try Folder()
    try folder.write(content, to: "key")
    #expect(try KeyFile(reading: folder["key"]).key.bytes == key)
  }

  @Test(arguments: rejected) func rejectsOtherContent(_ content: [UInt8]) throws {
    let folder = try Folder()
    try folder.write(content, to: "key")
    let error = try #require(throws: DataDirectoryError.self) {
      try KeyFile(reading: folder["key"])
    }
    #expect(!error.isDamage && error.description.contains("expected one key of 256 bits"))
    #expect(!error.description.contains(hex.prefix(8)))
  }

  @Test(arguments: [[0xFF, 0xFE], [0xEF, 0xBB, 0xBF], [0, 1], [0x23]] as [[UInt8]])
  func aRawKeyMayBeginLikeText(_ start: [UInt8]) throws {
    let folder = try Folder()
    let raw = start + key.dropFirst(start.count)
    try folder.write(raw, to: "key")
    #expect(try KeyFile(reading: folder["key"]).key.bytes == raw)
  }

  @Test func generatesPrivateKeysAndNeverOverwrites() throws {
    let folder = try Folder()
    try KeyFile.generate(at: folder["a"])
    try KeyFile.generate(at: folder["b"])
    let first = try KeyFile(reading: folder["a"])
    #expect(try first.key.bytes != KeyFile(reading: folder["b"]).key.bytes)
    #expect(first.warning == nil)
    #expect(throws: DataDirectoryError.self) { try KeyFile.generate(at: folder["a"]) }
    chmod(folder["a"], 0o644)
    let again = try KeyFile(reading: folder["a"])
    #expect(again.key.bytes == first.key.bytes && again.warning != nil)
  }
}
