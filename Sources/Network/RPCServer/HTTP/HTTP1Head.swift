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
    self.target = String(decoding: target, as: UTF8.self)
  }

  /// Adds a header line. A line that begins with white space continues the field before it.
  mutating func append(line: UnsafeRawBufferPointer) throws(HTTP1Refusal) {
    guard line.allSatisfy({ $0 >= 0x20 && $0 != 0x7F || $0 == 0x09 }) else { throw .malformed }
    if let first = line.first, Self.isSpace(first) {
      guard !fields.isEmpty else { throw .malformed }
      fields[fields.count - 1].value += " " + Self.trimmed(line[...])
      return
    }
    guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > 0 else { throw .malformed }
    guard line[..<colon].allSatisfy(Self.isTokenByte) else {
      throw HTTP1Refusal(status: 400, reason: "invalid header name")
    }
    let name = String(unsafeUninitializedCapacity: colon) { bytes in
      for (index, byte) in line[..<colon].enumerated() {
        bytes[index] = byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte
      }
      return colon
    }
    fields.append((name, Self.trimmed(line[(colon + 1)...])))
  }

  /// The target without its query.
  var path: String {
    String(target[..<(target.utf8.firstIndex(of: UInt8(ascii: "?")) ?? target.endIndex)])
  }

  /// Checks the fields together, and finds out how the body is framed. Throws `HTTP1Refusal`.
  mutating func finish() throws(HTTP1Refusal) {
    try takeHost()
    // HTTP/1.0 has no transfer encodings.
    if minorVersion > 0, let encoding = value(of: "transfer-encoding") {
      guard count(of: "transfer-encoding") == 1, encoding.lowercased() == "chunked" else {
        throw HTTP1Refusal(status: 501, reason: "unsupported transfer encoding")
      }
      framing = .chunked
      return
    }
    guard let length = value(of: "content-length") else { return }
    guard length.utf8.allSatisfy(Self.isDigit), let count = Int(length),
      fields.allSatisfy({ $0.name != "content-length" || $0.value == length })
    else { throw .malformed }
    framing = .counted(count)
  }

  /// Checks the host. If it is in the target, it replaces the field `host` and is removed from the target.
  private mutating func takeHost() throws(HTTP1Refusal) {
    if let host = value(of: "host") {
      guard count(of: "host") == 1 else { throw .malformed }
      guard host.utf8.allSatisfy(Self.isHostByte) else {
        throw HTTP1Refusal(status: 400, reason: "malformed Host header")
      }
    } else if minorVersion > 0, method != "CONNECT" {
      throw HTTP1Refusal(status: 400, reason: "missing required Host header")
    }
    if target == "*", method == "OPTIONS" { return }
    if target.utf8.first != UInt8(ascii: "/") {
      guard let scheme = target.firstRange(of: "://"), scheme.lowerBound > target.startIndex,
        target[..<scheme.lowerBound].utf8.allSatisfy({ Self.isLetter($0) || Self.isDigit($0) })
      else {
        // The target of CONNECT is a host, to which this server makes no connections.
        guard method == "CONNECT" else { throw .malformed }
        target = "/"
        return
      }
      let rest = target[scheme.upperBound...]
      let end = rest.firstIndex { $0 == "/" || $0 == "?" } ?? rest.endIndex
      fields.removeAll { $0.name == "host" }
      fields.append(("host", String(rest[..<end])))
      target = String(rest[end...])
    }
    let path = target.utf8.prefix { $0 != UInt8(ascii: "?") }
    guard PercentCoding.invalidEscape(in: path) == nil else { throw .malformed }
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
        && field.value.split(separator: ",").contains {
          $0.drop { $0 == " " || $0 == "\t" }.prefix { $0 != " " && $0 != "\t" }.lowercased()
            == word
        }
    }
  }

  /// Whether the client wants to send more requests on the connection.
  var keepsAlive: Bool {
    minorVersion > 0 ? !lists("close", in: "connection") : lists("keep-alive", in: "connection")
  }

  /// The value of the field `Expect`, in lower case; nil when there is none.
  var expectation: String? { value(of: "expect")?.lowercased() }

  private static func trimmed(_ bytes: Slice<UnsafeRawBufferPointer>) -> String {
    let rest = bytes.drop(while: isSpace)
    let end = rest.lastIndex { !isSpace($0) }
    return end.map { String(decoding: rest[...$0], as: UTF8.self) } ?? ""
  }

  private static func isSpace(_ byte: UInt8) -> Bool {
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
