import MartletRPCServer
import NIOCore
import Testing

/// Reading HTTP/1 requests from pieces of any size.
@Suite struct HTTP1ReaderTests {
  /// The requests as text, up to the refusal if there is one.
  static func read(_ pieces: [[UInt8]]) -> [String] {
    var reader = HTTP1Reader()
    var parts: [String] = []
    do throws(HTTP1Refusal) {
      for piece in pieces {
        var bytes = ByteBuffer(bytes: piece)
        reader.append(&bytes)
        while let part = try reader.next() { add(part, to: &parts) }
      }
    } catch {
      parts.append("\(error.status) \(error.reason)")
    }
    return parts
  }

  private static func add(_ part: HTTP1Reader.Part, to parts: inout [String]) {
    switch part {
    case .head(let head):
      let fields = head.fields.map { "\($0.name)=\($0.value)" }.joined(separator: ";")
      parts.append("\(head.method) \(head.target) 1.\(head.minorVersion) \(fields)")
      parts.append("")
    case .body(let bytes):
      parts[parts.count - 1] += String(buffer: bytes)
    case .end:
      parts.append("end")
    }
  }

  static let requests: [(String, [String])] = [
    ("GET /a HTTP/1.0\n\n", ["GET /a 1.0 ", "", "end"]),
    (
      "POST /a?b HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabcGET / HTTP/1.0\n\n",
      ["POST /a?b 1.1 host=h;content-length=3", "abc", "end", "GET / 1.0 ", "", "end"]
    ),
    (
      "POST / HTTP/1.1\nhost: h\nTransfer-Encoding: Chunked\n\n3;x\r\nabc\r\n0A\r\n0123456789\r\n0\r\nT: u\r\n\r\n",
      ["POST / 1.1 host=h;transfer-encoding=Chunked", "abc0123456789", "end"]
    ),
    (
      "GET http://other:1/a HTTP/1.1\r\nHost: h\r\nX:  a \r\n\t b \r\n\r\n",
      ["GET /a 1.1 x=a b;host=other:1", "", "end"]
    ),
    (
      "POST / HTTP/1.0\nContent-Length: 1\n\na\r\n\r\nGET /b HTTP/1.0\n\n\r\n",
      ["POST / 1.0 content-length=1", "a", "end", "GET /b 1.0 ", "", "end", "400 "]
    ),
    (
      "POST / HTTP/1.0\nContent-Length: 1\n\na\r\n\r\n\r\n",
      ["POST / 1.0 content-length=1", "a", "end", "400 "]
    ),
    ("GET a/b://other/a HTTP/1.1\r\nHost: h\r\n\r\n", ["400 "]),
    ("GET / HTTP/1.1\r\n\r\n", ["400 missing required Host header"]),
    ("GET / HTTP/3.0\r\n", ["505 unsupported protocol version"]),
    ("\r\n", ["400 "]),
  ]

  @Test(arguments: requests) func piecesDoNotMatter(text: String, expected: [String]) {
    let bytes = Array(text.utf8)
    for size in [1, 2, 5, bytes.count] {
      let pieces = stride(from: 0, to: bytes.count, by: size).map {
        Array(bytes[$0..<min($0 + size, bytes.count)])
      }
      #expect(Self.read(pieces) == expected)
    }
  }

  @Test func headsAreBounded() {
    let line = Array("A: \(String(repeating: "b", count: 1000))\r\n".utf8)
    let head = Array("GET / HTTP/1.0\r\n".utf8)
    #expect(Self.read([head] + Array(repeating: line, count: 1000)).last == "431 ")
    #expect(
      Self.read(Array(repeating: Array("GET /aaaaaaaaaaa".utf8), count: 20_000)).last == "431 "
    )
    let chunked = Array("POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n".utf8)
    #expect(Self.read([chunked] + Array(repeating: [0x31], count: 5000)).last == "400 ")
    #expect(Self.read([chunked, Array("ffffffffffffffff\r\n".utf8)]).last == "400 ")
  }
}
