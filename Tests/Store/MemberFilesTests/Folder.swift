import Glibc
import MartletFiles

/// A temporary directory that is removed with its content.
final class Folder {
  let path: String

  init() throws {
    path = try Files.createTemporaryDirectory(prefix: "/tmp/martlet-keys-")
  }

  deinit {
    Files.removeTree(path)
  }

  subscript(name: String) -> String { "\(path)/\(name)" }

  func write(_ bytes: [UInt8], to name: String) throws {
    try OpenFile(self[name], flags: O_WRONLY | O_CREAT | O_TRUNC).write(bytes)
  }

  func read(_ name: String) throws -> [UInt8]? { try Files.read(self[name], bytesMax: 1 << 16) }
}
