/// Reads a small file that people write, in the encodings that their editors and shells produce.
package enum EditedFile {
  /// Why a file cannot be read. The reason does not contain the path.
  package struct Failure: Error, CustomStringConvertible {
    package let reason: String

    package var description: String { reason }
  }

  private static let bytesMax: Int = 1 << 20

  /// The text without a byte order mark. Throws unless the file is in UTF-8 or UTF-16.
  package static func text(_ path: String) throws(Failure) -> String {
    let content: [UInt8] = try bytes(path)
    do {
      return try TextDecoder.text(content)
    } catch {
      throw Failure(reason: error.description)
    }
  }

  /// For formats that are in ASCII, apart from comments in any code page.
  package static func lenientText(_ path: String) throws(Failure) -> String {
    String(decoding: decoded(try bytes(path)), as: UTF8.self)
  }

  /// The content of a file with a single value, such as a password, without the line ends after it.
  package static func value(_ path: String) throws(Failure) -> [UInt8] {
    var value: [UInt8] = decoded(try bytes(path))
    while let last = value.last, "\r\n".utf8.contains(last) { value.removeLast() }
    return value
  }

  /// The unchanged content, for a file that may be binary.
  package static func bytes(_ path: String) throws(Failure) -> [UInt8] {
    let bytes: [UInt8]
    do {
      bytes = try OpenFile(reading: path).read(bytesMax: bytesMax + 1)
    } catch {
      throw Failure(reason: error.reason)
    }
    guard bytes.count <= bytesMax else {
      throw Failure(reason: "it is larger than \(bytesMax) bytes")
    }
    return bytes
  }

  /// Removes a byte order mark, and converts valid UTF-16 to UTF-8. Other content is unchanged.
  package static func decoded(_ bytes: [UInt8]) -> [UInt8] {
    var decoder = TextDecoder()
    return (try? decoder.decode(bytes, isLast: true)) ?? bytes
  }
}
