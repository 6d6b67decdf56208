import Glibc
import MartletFiles
import Testing

/// A temporary directory that is removed with its content.
final class Folder {
  let path: String

  init() throws {
    path = try Files.createTemporaryDirectory(prefix: "/tmp/martlet-files-")
  }

  deinit {
    Files.removeTree(path)
  }

  subscript(name: String) -> String { "\(path)/\(name)" }

  func write(_ text: String, to name: String) throws {
    try OpenFile(creating: self[name]).write(Array(text.utf8))
  }

  func text(of name: String) throws -> String? {
    try Files.read(self[name], bytesMax: 1000).map { String(decoding: $0, as: UTF8.self) }
  }

  func permissions(of name: String) -> Int {
    var status = stat()
    #expect(lstat(self[name], &status) == 0)
    return Int(status.st_mode & 0o777)
  }
}
