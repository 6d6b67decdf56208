import Glibc

/// Files that people write: read as a whole, and refused when they are too large to be meant.
enum SmallFile {
  static let sizeBytesMax = 1 << 20

  /// Why a file cannot be read, for messages.
  struct Failure: Error {
    let reason: String
  }

  static func read(_ path: String) throws(Failure) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw Failure(reason: String(cString: strerror(errno))) }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 64 << 10)
    while true {
      let count = Glibc.read(descriptor, &chunk, chunk.count)
      if count < 0 && errno == EINTR { continue }
      guard count >= 0 else { throw Failure(reason: String(cString: strerror(errno))) }
      if count == 0 { return bytes }
      bytes += chunk[..<count]
      guard bytes.count <= sizeBytesMax else {
        throw Failure(reason: "it is larger than \(sizeBytesMax) bytes")
      }
    }
  }
}
