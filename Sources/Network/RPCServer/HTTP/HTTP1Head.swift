import MartletBase
import MartletRPC

/// Why a request is rejected before it gets to a handler. The connection is closed after the
/// rejection.
package struct HTTP1Refusal: Error {
  package let status: Int
  /// Follows the status's phrase in the response; may be empty.
  package var reason = ""

  static let malformed = HTTP1Refusal(status: 400)
  static let tooLarge = HTTP1Refusal(status: 431)
}

/// The request line and the fields of an HTTP/1 request. What is valid is decided as by Go's server.
package struct HTTP1Head: Sendable {
  /// How the end of the body is found.
  enum Framing: Sendable {
    /// The body has this many bytes; 0 when there is none.
    case counted(Int)
    case chunked
  }

  /// A field takes ten times the memory of the shortest line, so the limit on a head's bytes is not enough.
  private static let fieldsMax = 1000

  package let method: String
  /// The path and query, or `*`. If the target was a whole URL, it is the part after the host.
  package private(set) var target: String
  /// The minor version: 0 for HTTP/1.0, 1 for HTTP/1.1. Higher ones are treated as 1.
  package let minorVersion: Int
  /// In the order of arrival; names in lower case.
  package private(set) var fields: [(name: String, value: String)] = []
  private(set) var framing = Framing.counted(0)

  /// Reads a request line. Throws `HTTP1Refusal`.
  init(line: UnsafeRawBufferPointer) throws(HTTP1Refusal) {
    let space = UInt8(ascii: " ")
    guard let methodEnd = line.firstIndex(of: space), methodEnd > 0,
      let targetEnd = line[(methodEnd + 1)...].firstIndex(of: space),
      line[..<methodEnd].allSatisfy(Self.isTokenByte)
    else { throw .malformed }
    let version = UnsafeRawBufferPointer(rebasing: line[(targetEnd + 1)...])
    guard version.count == 8, version.starts(with: "HTTP/".utf8), version[6] == UInt8(ascii: "."),
      Self.isDigit(version[5]), Self.isDigit(version[7])
    else { throw .malformed }
    guard version[5] == UInt8(ascii: "1") else {
      throw HTTP1Refusal(status: 505, reason: "unsupported protocol version")
    }
    minorVersion = Int(version[7] - UInt8(ascii: "0"))
    let target = line[(methodEnd + 1)..<targetEnd]
    guard target.allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else { throw .malformed }
    method = String(decoding: line[..<methodEnd], as: UTF8.self)
    self.target = HTTPPath.text(ofTarget: UnsafeRawBufferPointer(rebasing: target))
  }

  /// Adds a header line. A line that begins with white space continues the field before it.
  mutating func append(line: UnsafeRawBufferPointer) throws(HTTP1Refusal) {
    guard line.allSatisfy(Self.isTextByte) else { throw .malformed }
    if let first = line.first, Self.isSpace(first) {
      guard !fields.isEmpty else { throw .malformed }
      fields[fields.count - 1].value += " " + Self.trimmed(line[...])
      return
    }
    guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > 0 else { throw .malformed }
    guard line[..<colon].allSatisfy(Self.isTokenByte) else {
      throw HTTP1Refusal(status: 400, reason: "invalid header name")
    }
    guard fields.count < Self.fieldsMax else { throw .tooLarge }
    let name = String(unsafeUninitializedCapacity: colon) { bytes in
      for (index, byte) in line[..<colon].enumerated() {
        bytes[index] = byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte
      }
      return colon
    }
    fields.append((name, Self.trimmed(line[(colon + 1)...])))
  }

  /// Whether a line begins with the name of a field and its colon.
  static func isField(_ line: some Collection<UInt8>) -> Bool {
    let nameLength: Int = line.prefix(while: isTokenByte).count
    return nameLength > 0 && line.dropFirst(nameLength).first == UInt8(ascii: ":")
  }

  /// The target without its query.
  var path: String {
    String(target[..<(target.utf8.firstIndex(of: UInt8(ascii: "?")) ?? target.endIndex)])
  }

  /// Checks the fields together, and finds out how the body is framed. Throws `HTTP1Refusal`.
  mutating func finish() throws(HTTP1Refusal) {
    try checkHost()
    try checkTarget()
    let length: Int = try contentLength()
    guard let encoding = value(of: "transfer-encoding") else {
      framing = .counted(length)
      return
    }
    // Go's server ignores the field, and so takes the chunks for the next request.
    guard minorVersion > 0 else {
      throw HTTP1Refusal(status: 400, reason: "Transfer-Encoding requires HTTP/1.1")
    }
    guard count(of: "transfer-encoding") == 1, Self.isWord("chunked", encoding.utf8) else {
      throw HTTP1Refusal(status: 501, reason: "unsupported transfer encoding")
    }
    framing = .chunked
  }

  /// 0 when there is no such field.
  private func contentLength() throws(HTTP1Refusal) -> Int {
    guard let length = value(of: "content-length") else { return 0 }
    guard length.utf8.allSatisfy(Self.isDigit), let count = Int(length),
      fields.allSatisfy({ $0.name != "content-length" || $0.value == length })
    else { throw .malformed }
    return count
  }

  private func checkHost() throws(HTTP1Refusal) {
    if let host = value(of: "host") {
      guard count(of: "host") == 1 else { throw .malformed }
      guard host.utf8.allSatisfy(Self.isHostByte) else {
        throw HTTP1Refusal(status: 400, reason: "malformed Host header")
      }
    } else if minorVersion > 0, method != "CONNECT" {
      throw HTTP1Refusal(status: 400, reason: "missing required Host header")
    }
  }

  private mutating func checkTarget() throws(HTTP1Refusal) {
    if target == "*", method == "OPTIONS" { return }
    if target.utf8.first != UInt8(ascii: "/") { try takeHostOfTarget() }
    let path = target.utf8.prefix { $0 != UInt8(ascii: "?") }
    guard PercentCoding.invalidEscape(in: path) == nil else { throw .malformed }
  }

  /// Reduces a whole URL to its path and query. Its host replaces the field `host`.
  private mutating func takeHostOfTarget() throws(HTTP1Refusal) {
    let scheme = target.utf8.prefix { Self.isLetter($0) || Self.isDigit($0) }
    guard !scheme.isEmpty, target.utf8[scheme.endIndex...].starts(with: "://".utf8) else {
      // The target of CONNECT is a host, to which this server makes no connections.
      guard method == "CONNECT" else { throw .malformed }
      target = "/"
      return
    }
    let rest = target.utf8[scheme.endIndex...].dropFirst("://".utf8.count)
    let authority = rest.prefix { $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: "?") }
    // A user's name and password are not accepted (RFC 9110, section 4.2.4).
    guard !authority.isEmpty, authority.allSatisfy(Self.isHostByte) else { throw .malformed }
    fields.removeAll { $0.name == "host" }
    fields.append(("host", String(decoding: authority, as: UTF8.self)))
    target = String(decoding: rest[authority.endIndex...], as: UTF8.self)
  }

  /// The value of the first field with this name, which must be in lower case.
  private func value(of name: String) -> String? {
    fields.first { $0.name == name }?.value
  }

  private func count(of name: String) -> Int {
    fields.count { $0.name == name }
  }

  /// Whether a field with a list of words contains `word`, which must be in lower case.
  func lists(_ word: String, in name: String) -> Bool {
    fields.contains { field in
      field.name == name
        && field.value.utf8.split(separator: UInt8(ascii: ",")).contains {
          Self.isWord(word, $0.drop(while: Self.isSpace).prefix { !Self.isSpace($0) })
        }
    }
  }

  /// Ignores the case of ASCII letters only: `lowercased()` would turn the Kelvin sign into `k`.
  private static func isWord(_ word: String, _ text: some Sequence<UInt8>) -> Bool {
    text.elementsEqual(word.utf8) { (isLetter($0) ? $0 | 0x20 : $0) == $1 }
  }

  /// Whether more requests may follow on the connection.
  package var keepsAlive: Bool {
    // A proxy may have used the length, and then disagrees on where the next request begins (RFC 9112, section 6.1).
    if case .chunked = framing, value(of: "content-length") != nil { return false }
    guard minorVersion > 0 else { return lists("keep-alive", in: "connection") }
    return !lists("close", in: "connection")
  }

  /// The value of the field `Expect`, in lower case; nil when there is none.
  var expectation: String? { value(of: "expect")?.lowercased() }

  private static func trimmed(_ bytes: Slice<UnsafeRawBufferPointer>) -> String {
    let rest = bytes.drop(while: isSpace)
    let end = rest.lastIndex { !isSpace($0) }
    return end.map { String(decoding: rest[...$0], as: UTF8.self) } ?? ""
  }

  /// Whether the byte is not a control character, or is a tab.
  static func isTextByte(_ byte: UInt8) -> Bool {
    byte >= 0x20 && byte != 0x7F || byte == 0x09
  }

  static func isSpace(_ byte: UInt8) -> Bool {
    byte == 0x20 || byte == 0x09
  }

  private static func isDigit(_ byte: UInt8) -> Bool {
    byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9")
  }

  private static func isLetter(_ byte: UInt8) -> Bool {
    byte | 0x20 >= UInt8(ascii: "a") && byte | 0x20 <= UInt8(ascii: "z")
  }

  /// Whether methods and the names of fields may contain the byte.
  private static func isTokenByte(_ byte: UInt8) -> Bool {
    isDigit(byte) || isLetter(byte) || tokenMarks.contains(byte)
  }

  private static func isHostByte(_ byte: UInt8) -> Bool {
    isDigit(byte) || isLetter(byte) || hostMarks.contains(byte)
  }

  private static let tokenMarks = ASCIISet("!#$%&'*+-.^_`|~")
  private static let hostMarks = ASCIISet("!$%&'()*+,-.:;=[]_~")
}

/// A set of ASCII characters.
private struct ASCIISet {
  /// One bit for each character.
  private var bits: UInt128 = 0

  init(_ characters: StaticString) {
    for index in 0..<characters.utf8CodeUnitCount { bits |= 1 << characters.utf8Start[index] }
  }

  func contains(_ byte: UInt8) -> Bool {
    byte < 0x80 && bits >> byte & 1 == 1
  }
}
