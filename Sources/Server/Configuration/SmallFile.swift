import MartletFiles

/// Files that people write: read as a whole, and refused when they are too large to be meant.
package enum SmallFile {
  static let sizeBytesMax = 1 << 20

  /// Why a file cannot be read, for messages.
  package struct Failure: Error {
    package let reason: String
  }

  package static func read(_ path: String) throws(Failure) -> [UInt8] {
    let bytes: [UInt8]
    do {
      bytes = try OpenFile(reading: path).read(bytesMax: sizeBytesMax + 1)
    } catch {
      throw Failure(reason: error.reason)
    }
    guard bytes.count <= sizeBytesMax else {
      throw Failure(reason: "it is larger than \(sizeBytesMax) bytes")
    }
    return bytes
  }
}

extension SmallFile.Failure: CustomStringConvertible {
  package var description: String { reason }
}
