import MartletBase
import MartletRPCServer
import NIOCore
import Testing

/// The inputs for which Go's HTTP/1 server has had security fixes, named by their CVE or Go's issue.
@Suite struct HTTP1SecurityTests {
  static let start = "POST / HTTP/1.1\r\nHost: h\r\n"
  static let chunked = start + "Transfer-Encoding: chunked\r\n\r\n"

  /// "end" for a complete request, or the status of the refusal.
  private func outcome(_ text: String) -> String {
    let whole = HTTP1ReaderTests.read([Array(text.utf8)])
    #expect(HTTP1ReaderTests.read(text.utf8.map { [$0] }) == whole)
    return String((whole.last ?? "").prefix(3))
  }

  private func head(_ bytes: some Sequence<UInt8>) throws -> HTTP1Head {
    var reader = HTTP1Reader()
    var buffer = ByteBuffer(bytes: bytes)
    reader.append(&buffer)
    guard case .head(let head) = try reader.next() else { throw CancellationError() }
    return head
  }

  @Test(arguments: [
    ("CVE-2025-22871", "1\na\r\n0\r\n\r\n"), ("CVE-2025-22871", "1;x\na\r\n0\r\n\r\n"),
    ("CVE-2025-22871", "1;x\ry\r\na\r\n0\r\n\r\n"), ("CVE-2025-22871", "1\r\na\r\n0\n\r\n"),
    ("LF after data", "1\r\na\n0\r\n\r\n"), ("long data", "1\r\nab\r\n0\r\n\r\n"),
    ("junk", "1 junk\r\na\r\n0\r\n\r\n"), ("junk", "1 ;x\r\na\r\n0\r\n\r\n"),
    ("sign", "+1\r\na\r\n0\r\n\r\n"), ("prefix", "0x1\r\na\r\n0\r\n\r\n"),
    ("overflow", "10000000000000001\r\na\r\n0\r\n\r\n"), ("overflow", "8000000000000000\r\n"),
    ("Go 64517", "\r\n\r\n"), ("Go 64517", ";x\r\n\r\n"),
    ("Go 81143", "0\r\n\n"), ("Go 81143", "0\r\nA: b\n\r\n"),
    ("Go 81143", "0\r\nGET /a:b HTTP/1.1\r\n\r\n"), ("Go 81143", "0\r\n a: b\r\n\r\n"),
  ])
  func malformedChunksAreRejected(reason: String, body: String) {
    #expect(outcome(Self.chunked + body) == "400")
  }

  @Test(arguments: [
    "1 \t\r\na\r\n0\r\n\r\n", "1;x=\"y z\"\r\na\r\n0;x\r\n\r\n",
    "0000000000000001\r\na\r\n0\r\n\r\n",
    "0\r\nA: b\r\nC:\r\n\r\n", String(repeating: "1\r\na\r\n", count: 20_000) + "0\r\n\r\n",
  ])
  func ordinaryChunksAreAccepted(body: String) {
    #expect(outcome(Self.chunked + body) == "end")
  }

  /// CVE-2023-39326.
  @Test func extensionsAreBounded() {
    let line: String = ";" + String(repeating: "x", count: 100) + "\r\n"
    func body(size: Int) -> String {
      let chunk: String = String(size, radix: 16) + line + String(repeating: "a", count: size)
      return String(repeating: chunk + "\r\n", count: 300) + "0\r\n\r\n"
    }
    #expect(outcome(Self.chunked + body(size: 1)) == "400")
    #expect(outcome(Self.chunked + body(size: 64)) == "end")
  }

  @Test(arguments: [
    ("CVE-2015-5739", "Content Length: 1", "400"),
    ("CVE-2015-5740", "Content-Length: 1\r\nContent-Length: 2", "400"),
    ("CVE-2019-16276", "Transfer-Encoding : chunked", "400"),
    ("CVE-2022-1705", "Transfer-Encoding: \rchunked", "400"),
    ("Go 39017", "Content-Length: +1", "400"), ("empty length", "Content-Length:", "400"),
    ("list of lengths", "Content-Length: 1, 1", "400"),
    ("overflow", "Content-Length: 9223372036854775808", "400"),
    ("Go 65505", "Content-Length: x\r\nTransfer-Encoding: chunked", "400"),
    ("empty name", ": a", "400"), ("NUL", "A: \0", "400"), ("two hosts", "Host: h", "400"),
    ("identity", "Transfer-Encoding: identity", "501"),
    ("list of encodings", "Transfer-Encoding: gzip, chunked", "501"),
    ("two encodings", "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked", "501"),
    ("Kelvin sign", "Transfer-Encoding: chun\u{212A}ed", "501"),
  ])
  func ambiguousFieldsAreRejected(reason: String, fields: String, status: String) {
    #expect(outcome("\(Self.start)\(fields)\r\n\r\n0\r\n\r\n") == status)
  }

  @Test(arguments: [
    ("Go 11206", "GET / HTTP/1.1\r\nHost: a/b c"), ("folded first", "GET / HTTP/1.0\r\n A: b"),
    ("control character", "GET /\r HTTP/1.0"), ("version", "GET / HTTP/1.+1"),
    ("host of a URL", "GET http://a\\b/ HTTP/1.0"), ("user of a URL", "GET http://a@b/ HTTP/1.0"),
    ("chunks in HTTP/1.0", "POST / HTTP/1.0\r\nTransfer-Encoding: chunked"),
  ])
  func malformedHeadsAreRejected(reason: String, head: String) {
    #expect(HTTP1ReaderTests.read([Array("\(head)\r\n\r\n".utf8)]).first?.prefix(3) == "400")
  }

  /// CVE-2015-5741.
  @Test func nothingFollowsChunksWithALength() throws {
    #expect(try head(Self.chunked.utf8).keepsAlive)
    let both: String = Self.start + "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n"
    #expect(try !head(both.utf8).keepsAlive)
  }

  /// CVE-2023-24534.
  @Test func theNumberOfFieldsIsBounded() {
    #expect(outcome(Self.start + String(repeating: "a:\n", count: 999) + "\n") == "end")
    #expect(outcome(Self.start + String(repeating: "a:\n", count: 1000) + "\n") == "431")
  }

  /// CVE-2021-31525.
  @Test func aLongListNeedsNoDeepStack() throws {
    let list = String(repeating: "a,", count: 60_000)
    #expect(try !head("\(Self.start)Connection: \(list)close\r\n\r\n".utf8).keepsAlive)
  }

  @Test func aTargetKeepsBytesThatAreNotUTF8() throws {
    let target: [UInt8] = Array("/a?b=".utf8) + [0xFF, 0xC3, 0xA9]
    let read: String = try head("GET ".utf8 + target + " HTTP/1.0\n\n".utf8).target
    #expect(PercentCoding.decode(read.utf8) == target)
  }

  /// A location that begins with two slashes names another host.
  @Test func aRedirectStaysOnItsHost() {
    #expect(HTTPPath.cleaned("/\u{301}@other.example") == nil)
    #expect(HTTPPath.cleaned("//\u{301}@other.example") == "/\u{301}@other.example")
    #expect(HTTPPath.cleaned("/..//other.example/") == "/other.example/")
  }
}
