import MartletBase
import MartletRPC
package import NIOCore

/// Parses the HTTP/1 requests in the bytes of a connection, one after the other.
///
/// It accepts what Go's server, and therefore etcd, does. NIOHTTP1's decoder has no lenient mode, and rejects these
/// requests of `Tests/crosslang/http_requests.py`:
/// - lines that end with a lone LF, as in `GET /version HTTP/1.0\n\n`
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
        guard let line = try line(Self.headBytesMax, .tooLarge) else { return nil }
        state = .fields(
          try line.withUnsafeReadableBytes { bytes throws(HTTP1Refusal) in
            try HTTP1Head(line: bytes)
          }
        )
      case .fields(var head):
        guard let line = try line(Self.headBytesMax, .tooLarge) else { return nil }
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
        guard let line = try line(Self.chunkLineBytesMax, .malformed) else { return nil }
        headBytes = 0
        let size = try Self.size(line.readableBytesView)
        state = size == 0 ? .trailers : .chunk(size)
      case .chunk(0):
        state = .chunkEnd
      case .chunk(let left):
        guard let bytes = take(left) else { return nil }
        state = .chunk(left - bytes.readableBytes)
        return .body(bytes)
      case .chunkEnd:
        guard let line = try line(Self.chunkLineBytesMax, .malformed) else { return nil }
        guard line.readableBytes == 0 else { throw .malformed }
        headBytes = 0
        state = .chunkSize
      case .trailers:
        // Trailers are ignored.
        guard let line = try line(Self.chunkLineBytesMax, .malformed) else { return nil }
        guard line.readableBytes == 0 else { continue }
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

  /// The next line without its end; nil when it has not arrived in full. Throws `refusal` when all lines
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
    let isCR = index > 0 && line.getInteger(at: line.readerIndex + index - 1) == UInt8(ascii: "\r")
    line.moveWriterIndex(to: line.readerIndex + index - (isCR ? 1 : 0))
    return line
  }

  /// The size of a chunk, which may be followed by an extension.
  private static func size(_ line: ByteBufferView) throws(HTTP1Refusal) -> Int {
    let digits = line.prefix { $0 != UInt8(ascii: ";") && $0 != 0x20 && $0 != 0x09 }
    guard !digits.isEmpty, digits.count <= 15 else { throw .malformed }
    var size = 0
    for digit in digits {
      guard let value = Hex.value(of: digit) else { throw .malformed }
      size = size << 4 | Int(value)
    }
    return size
  }
}
