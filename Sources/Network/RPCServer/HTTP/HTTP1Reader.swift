import MartletBase
import MartletRPC
package import NIOCore

/// Parses the HTTP/1 requests in the bytes of a connection, one after the other.
///
/// It accepts what Go's server, and therefore etcd, does, unless a proxy could find another end of the request.
/// NIOHTTP1's decoder has no lenient mode, and rejects these requests of `Tests/crosslang/http_requests.py`:
/// - lines of the head that end with a lone LF, as in `GET /version HTTP/1.0\n\n`
/// - a folded field, `A: b\r\n c`
/// - the version `HTTP/1.5`, and the methods `FOO` and `post`
/// - a repeated `Content-Length: 14`, and `Content-Length` beside `Transfer-Encoding: chunked`
package struct HTTP1Reader {
  package enum Part {
    case head(HTTP1Head)
    case body(ByteBuffer)
    case end
  }

  /// The part of the request that is expected next.
  private enum State {
    case requestLine
    case fields(HTTP1Head)
    case counted(Int)
    case chunkSize
    case chunk(Int)
    case chunkEnd
    case trailers
  }

  /// The most bytes of a request line with its fields.
  static let headBytesMax = 128 << 10
  /// The most bytes of the line with a chunk's size, and of all trailers together.
  static let chunkLineBytesMax = 4 << 10
  /// The size line of a chunk may have this many bytes, and two more for each byte of its data.
  private static let chunkOverheadBytes = 16
  /// The most bytes by which successive size lines may exceed that.
  private static let chunkExcessBytesMax = 16 << 10
  /// Some clients send line ends after the body of a POST, which belong to no request. Up to this many bytes
  /// of them are skipped, as by Go's server.
  private static let strayBytesMax = 4

  private var state = State.requestLine
  private var buffer = ByteBuffer()
  /// How many bytes at the beginning of `buffer` are known to contain no line end.
  private var searchedBytes = 0
  /// How many bytes the lines of this head, or of these trailers, have taken so far.
  private var headBytes = 0
  /// How many bytes of line ends may still be skipped before the next request.
  private var strayBytesLeft = 0
  /// By how many bytes the latest size lines of this body have exceeded their allowance.
  private var chunkExcessBytes = 0

  package init() {}

  /// How many bytes have arrived and were not parsed yet.
  var heldBytes: Int { buffer.readableBytes }

  /// Whether a part of a request has arrived, but not its end.
  var isWithinRequest: Bool {
    if case .requestLine = state { return buffer.readableBytes > 0 }
    return true
  }

  package mutating func append(_ bytes: inout ByteBuffer) {
    if buffer.readableBytes == 0 {
      buffer = bytes
      searchedBytes = 0
    } else {
      buffer.discardReadBytes()
      buffer.writeBuffer(&bytes)
    }
  }

  /// Removes and returns the bytes that were not parsed yet.
  mutating func takeRest() -> ByteBuffer {
    defer {
      buffer = ByteBuffer()
      searchedBytes = 0
    }
    return buffer
  }

  /// The next part; nil when more has to arrive. Must not be called again after an error.
  package mutating func next() throws(HTTP1Refusal) -> Part? {
    while true {
      switch state {
      case .requestLine:
        skipStrayBytes()
        guard let line = try headLine() else { return nil }
        state = .fields(
          try line.withUnsafeReadableBytes { bytes throws(HTTP1Refusal) in
            try HTTP1Head(line: bytes)
          }
        )
      case .fields(var head):
        guard let line = try headLine() else { return nil }
        guard line.readableBytes == 0 else {
          // Releases the state's reference to the head, so that appending does not copy it.
          state = .requestLine
          try line.withUnsafeReadableBytes { bytes throws(HTTP1Refusal) in
            try head.append(line: bytes)
          }
          state = .fields(head)
          continue
        }
        headBytes = 0
        chunkExcessBytes = 0
        try head.finish()
        strayBytesLeft = head.method == "POST" ? Self.strayBytesMax : 0
        state =
          switch head.framing {
          case .counted(let count): .counted(count)
          case .chunked: .chunkSize
          }
        return .head(head)
      case .counted(0):
        state = .requestLine
        return .end
      case .counted(let left):
        guard let bytes = take(left) else { return nil }
        state = .counted(left - bytes.readableBytes)
        return .body(bytes)
      case .chunkSize:
        guard let line = try chunkLine() else { return nil }
        headBytes = 0
        let size = try Self.size(line.readableBytesView)
        try countOverhead(lineBytes: line.readableBytes, dataBytes: size)
        state = size == 0 ? .trailers : .chunk(size)
      case .chunk(0):
        state = .chunkEnd
      case .chunk(let left):
        guard let bytes = take(left) else { return nil }
        state = .chunk(left - bytes.readableBytes)
        return .body(bytes)
      case .chunkEnd:
        guard let line = try chunkLine() else { return nil }
        guard line.readableBytes == 0 else { throw .malformed }
        headBytes = 0
        state = .chunkSize
      case .trailers:
        guard let line = try chunkLine() else { return nil }
        guard line.readableBytes == 0 else {
          // Trailers are ignored, but a request line must not pass for one.
          guard HTTP1Head.isField(line.readableBytesView) else { throw .malformed }
          continue
        }
        headBytes = 0
        state = .requestLine
        return .end
      }
    }
  }

  private mutating func skipStrayBytes() {
    while strayBytesLeft > 0, let byte = buffer.readableBytesView.first,
      byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n")
    {
      buffer.moveReaderIndex(forwardBy: 1)
      strayBytesLeft -= 1
    }
  }

  /// At most `count` bytes; nil when there are none.
  private mutating func take(_ count: Int) -> ByteBuffer? {
    guard buffer.readableBytes > 0 else { return nil }
    return buffer.readSlice(length: min(count, buffer.readableBytes))
  }

  /// The next line of a head, without its CRLF or LF.
  private mutating func headLine() throws(HTTP1Refusal) -> ByteBuffer? {
    guard var line = try line(Self.headBytesMax, .tooLarge) else { return nil }
    if line.readableBytesView.last == UInt8(ascii: "\r") {
      line.moveWriterIndex(to: line.writerIndex - 1)
    }
    return line
  }

  /// The next line of a chunked body, without its CRLF. A lone CR or LF is an error, because proxies disagree on
  /// whether it ends the line.
  private mutating func chunkLine() throws(HTTP1Refusal) -> ByteBuffer? {
    guard var line = try line(Self.chunkLineBytesMax, .malformed) else { return nil }
    guard line.readableBytesView.last == UInt8(ascii: "\r") else { throw .malformed }
    line.moveWriterIndex(to: line.writerIndex - 1)
    guard line.readableBytesView.allSatisfy(HTTP1Head.isTextByte) else { throw .malformed }
    return line
  }

  /// The next line without its LF; nil when it has not arrived in full. Throws `refusal` when all lines
  /// since `headBytes` was 0 have more than `bytesMax` bytes.
  private mutating func line(
    _ bytesMax: Int,
    _ refusal: HTTP1Refusal
  ) throws(HTTP1Refusal) -> ByteBuffer? {
    let index = buffer.withUnsafeReadableBytes { bytes in
      bytes[searchedBytes...].firstIndex(of: UInt8(ascii: "\n"))
    }
    guard headBytes + (index ?? buffer.readableBytes) <= bytesMax else { throw refusal }
    guard let index, var line = buffer.readSlice(length: index + 1) else {
      searchedBytes = buffer.readableBytes
      // The memory that an idle connection would hold serves the next one that reads.
      if searchedBytes == 0 { buffer = ByteBuffer() }
      return nil
    }
    searchedBytes = 0
    headBytes += index + 1
    line.moveWriterIndex(to: line.writerIndex - 1)
    return line
  }

  /// Rejects a body that consists mostly of extensions, which the limit on its length does not count.
  private mutating func countOverhead(lineBytes: Int, dataBytes: Int) throws(HTTP1Refusal) {
    let allowance: Int = Self.chunkOverheadBytes + 2 * min(dataBytes, Self.chunkExcessBytesMax)
    chunkExcessBytes = max(0, chunkExcessBytes + lineBytes - allowance)
    guard chunkExcessBytes <= Self.chunkExcessBytesMax else { throw .malformed }
  }

  /// The size of a chunk, which may be followed by an extension or by white space.
  private static func size(_ line: ByteBufferView) throws(HTTP1Refusal) -> Int {
    let digits: ByteBufferView = line.prefix { Hex.value(of: $0) != nil }
    let rest: ByteBufferView = line.dropFirst(digits.count)
    guard digits.count <= 16, rest.first == UInt8(ascii: ";") || rest.allSatisfy(HTTP1Head.isSpace),
      let size = Int(String(decoding: digits, as: UTF8.self), radix: 16)
    else { throw .malformed }
    return size
  }
}
