import NIOCore
import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Writes the heads of HTTP/1 answers.
///
/// NIOHTTP1's encoder neither capitalises names nor replaces control characters, which is most of the work here, and
/// every user of the client library would have to compile it.
enum HTTP1Writer {
  /// The status line and the fields, with the empty line after them and room for `bodyBytes` more. Names are
  /// capitalised as by Go's server: `Content-Type`.
  static func head(
    version: Int,
    status: Int,
    fields: [(name: String, value: String)],
    bodyBytes: Int = 0
  ) -> ByteBuffer {
    let line = "HTTP/1.\(min(version, 1)) \(status) \(HTTPStatusPhrase.phrase(of: status))\r\n"
    let length = fields.reduce(line.utf8.count + 2) {
      $0 + $1.name.utf8.count + $1.value.utf8.count + 4
    }
    var buffer = ByteBufferAllocator().buffer(capacity: length + bodyBytes)
    buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: length) { target in
      var head = HeadBytes(target: target)
      head.append(line)
      for (name, value) in fields {
        head.append(name: name)
        head.append(": ")
        head.append(value: value)
        head.append("\r\n")
      }
      head.append("\r\n")
      return head.count
    }
    return buffer
  }

  /// A head as it is written to memory that is large enough.
  private struct HeadBytes {
    let target: UnsafeMutableRawBufferPointer
    private(set) var count = 0

    init(target: UnsafeMutableRawBufferPointer) {
      self.target = target
    }

    mutating func append(_ text: String) {
      var text = text
      text.withUTF8 { bytes in
        UnsafeMutableRawBufferPointer(rebasing: target[count...]).copyMemory(from: .init(bytes))
        count += bytes.count
      }
    }

    mutating func append(name: String) {
      let start = count
      append(name)
      var isFirst = true
      for index in start..<count {
        let byte = target[index]
        if isFirst, byte >= UInt8(ascii: "a"), byte <= UInt8(ascii: "z") {
          target[index] = byte & ~0x20
        }
        isFirst = byte == UInt8(ascii: "-")
      }
    }

    /// Control characters such as line ends become spaces, so that no part of a value can become another field.
    mutating func append(value: String) {
      let start = count
      append(value)
      for index in start..<count where target[index] < 0x20 { target[index] = 0x20 }
    }
  }

  /// The whole answer to an invalid request. The reason is in the status line as well as in the body.
  static func refusal(_ refusal: HTTP1Refusal) -> ByteBuffer {
    let phrase = HTTPStatusPhrase.phrase(of: refusal.status)
    let text = "\(refusal.status) \(phrase)\(refusal.reason.isEmpty ? "" : ": \(refusal.reason)")"
    return ByteBuffer(
      string: "HTTP/1.1 \(text)\r\nContent-Type: text/plain; charset=utf-8\r\n"
        + "Connection: close\r\n\r\n\(text)"
    )
  }

  /// The current time in the format of the field `Date`.
  static func date() -> String {
    let now = time(nil)
    return latestDate.withLock { latest in
      if latest.time != now { latest = (now, text(of: now)) }
      return latest.text
    }
  }

  /// The date of the latest answer, which most others share.
  private static let latestDate = Mutex<(time: time_t, text: String)>((0, text(of: 0)))

  private static func text(of time: time_t) -> String {
    var seconds = time
    var parts = tm()
    gmtime_r(&seconds, &parts)
    let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    let months = [
      "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]
    let two = { (number: Int32) in number < 10 ? "0\(number)" : "\(number)" }
    return "\(days[Int(parts.tm_wday)]), \(two(parts.tm_mday)) \(months[Int(parts.tm_mon)]) "
      + "\(parts.tm_year + 1900) \(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec)) GMT"
  }
}
