import MartletBase
import MartletRPCServer
import NIOCore

// The libFuzzer target for HTTP/1. Its input is what a client sends on one connection.

private struct Request: Equatable {
  var method: String
  var target: [UInt8]
  var minorVersion: Int
  var fields: [[String]]
  var keepsAlive: Bool
  var body: [UInt8] = []
  var isComplete: Bool = false

  func values(of name: String) -> [String] {
    fields.filter { $0[0] == name }.map { $0[1] }
  }

  var isChunked: Bool { !values(of: "transfer-encoding").isEmpty }

  /// The request as an ordinary client would send it.
  var encoded: [UInt8] {
    let host: String = target.first == UInt8(ascii: "/") || target == [0x2A] ? "" : "http://a"
    var bytes: [UInt8] = Array("\(method) \(host)".utf8) + target
    bytes += " HTTP/1.\(minorVersion)\r\n".utf8
    for field in fields { bytes += "\(field[0]): \(field[1])\r\n".utf8 }
    bytes += "\r\n".utf8
    guard isChunked else { return bytes + body }
    if !body.isEmpty {
      bytes += "\(String(body.count, radix: 16))\r\n".utf8
      bytes += body + "\r\n".utf8
    }
    return bytes + "0\r\n\r\n".utf8
  }
}

private struct Connection {
  var requests: [Request] = []
  var refusal: String?
  /// For each request, the offsets of the end of its head and of its body in the input.
  var offsets: [Int] = []

  init(_ pieces: [[UInt8]]) {
    var reader = HTTP1Reader()
    var received: Int = 0
    do throws(HTTP1Refusal) {
      for piece in pieces {
        var bytes = ByteBuffer(bytes: piece)
        reader.append(&bytes)
        received += piece.count
        while let part = try reader.next() { add(part, end: received - reader.heldBytes) }
      }
    } catch {
      refusal = String(buffer: HTTP1Writer.refusal(error))
    }
  }

  private mutating func add(_ part: HTTP1Reader.Part, end: Int) {
    switch part {
    case .head(let head):
      require(requests.last?.isComplete != false, "a head within a request")
      checkResponse(with: head)
      requests.append(
        Request(
          method: head.method,
          target: Array(head.target.utf8),
          minorVersion: head.minorVersion,
          fields: head.fields.map { [$0.name, $0.value] },
          keepsAlive: head.keepsAlive
        )
      )
      offsets.append(end)
    case .body(let bytes):
      requests[requests.count - 1].body += bytes.readableBytesView
    case .end:
      requests[requests.count - 1].isComplete = true
      offsets.append(end)
    }
  }
}

/// A response that repeats the client's text has one line for each field.
private func checkResponse(with head: HTTP1Head) {
  let fields = head.fields + [("location", PercentCoding.decode(text: head.path))]
  let bytes: ByteBufferView = HTTP1Writer.head(version: 1, status: 200, fields: fields)
    .readableBytesView
  require(bytes.count { $0 == 10 || $0 == 13 } == 2 * (fields.count + 2), "a value adds a line")
}

/// The data of a chunked body by the grammar of RFC 9112; nil unless `text` is exactly one such body.
private func strictlyDecoded(_ text: ArraySlice<UInt8>) -> [UInt8]? {
  var rest: ArraySlice<UInt8> = text
  func line() -> [UInt8]? {
    let line: ArraySlice<UInt8> = rest.prefix { $0 != 13 && $0 != 10 }
    guard rest.dropFirst(line.count).starts(with: [13, 10]) else { return nil }
    rest = rest.dropFirst(line.count + 2)
    return Array(line)
  }
  var data: [UInt8] = []
  while let sizeLine = line() {
    var digits: [UInt8] = Array(sizeLine.prefix { $0 != UInt8(ascii: ";") })
    while digits.last == 32 || digits.last == 9 { digits.removeLast() }
    guard digits.allSatisfy({ $0 >= UInt8(ascii: "0") }),
      let size = Int(String(decoding: digits, as: UTF8.self), radix: 16)
    else { return nil }
    if size == 0 { break }
    data += rest.prefix(size)
    rest = rest.dropFirst(size)
    guard line() == [] else { return nil }
  }
  while let trailer = line() {
    if trailer.isEmpty { return rest.isEmpty ? data : nil }
    guard trailer.dropFirst().contains(UInt8(ascii: ":")) else { return nil }
  }
  return nil
}

/// A strict proxy finds the same end of the request.
private func checkFraming(of request: Request, sent: ArraySlice<UInt8>) {
  let lengths: Set<String> = Set(request.values(of: "content-length"))
  require(lengths.count <= 1, "two lengths")
  guard request.isChunked else {
    require(request.body.elementsEqual(sent), "another body than was sent")
    return require(UInt(lengths.first ?? "0") == UInt(sent.count), "another length")
  }
  require(request.minorVersion > 0, "chunks in HTTP/1.0")
  require(
    request.values(of: "transfer-encoding").map { $0.uppercased().utf8.count } == [7],
    "another encoding"
  )
  require(lengths.isEmpty || !request.keepsAlive, "a request may follow an ambiguous one")
  require(strictlyDecoded(sent) == request.body, "malformed chunks are accepted")
}

private func checkRoundTrip(of request: Request) {
  let again: [Request] = Connection([request.encoded]).requests
  require(again.count == 1 && again[0].isComplete, "the encoded request is rejected")
  require(
    again[0].method == request.method && again[0].target == request.target
      && again[0].body == request.body && again[0].fields.count >= request.fields.count,
    "the encoded request differs"
  )
}

@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzHTTP1(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  let bytes = Array(UnsafeBufferPointer(start: data, count: size))
  let whole = Connection([bytes])
  let split = Connection(pieces(of: bytes))
  require(
    whole.requests == split.requests && whole.offsets == split.offsets
      && whole.refusal == split.refusal,
    "the result depends on the pieces"
  )
  for (index, request) in whole.requests.enumerated() where request.isComplete {
    require(request.values(of: "host").count <= 1, "two hosts")
    checkFraming(of: request, sent: bytes[whole.offsets[2 * index]..<whole.offsets[2 * index + 1]])
    checkRoundTrip(of: request)
  }
  return 0
}
