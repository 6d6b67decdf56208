import Glibc
package import MartletFiles

/// The operations on names and small files that a repair needs. The simulator implements them with a simulated disk. `Files`
/// describes them.
package protocol DirectoryTree: Sendable {
  func exists(_ path: String) -> Bool
  func isTaken(_ path: String) -> Bool
  /// Nil if the file cannot be read.
  func size(of path: String) -> Int?
  func list(_ directory: String) throws(FileError) -> [String]
  func read(_ path: String, bytesMax: Int) throws(FileError) -> [UInt8]?

  /// Atomic and durable.
  func replace(_ path: String, with bytes: [UInt8]) throws(FileError)
  func createDirectories(_ path: String) throws(FileError)
  func move(_ source: String, to target: String) throws(FileError)
  func remove(_ path: String) throws(FileError)
  /// Removes its content too. Does nothing if the directory does not exist.
  func removeDirectory(_ path: String) throws(FileError)
  func syncDirectory(_ path: String) throws(FileError)
}

/// The operating system's files.
package struct SystemTree: DirectoryTree {
  package init() {}

  package func exists(_ path: String) -> Bool { Files.exists(path) }
  package func isTaken(_ path: String) -> Bool { Files.isTaken(path) }
  package func size(of path: String) -> Int? { try? OpenFile(path, flags: O_RDONLY).size() }
  package func list(_ directory: String) throws(FileError) -> [String] { try Files.list(directory) }

  package func read(_ path: String, bytesMax: Int) throws(FileError) -> [UInt8]? {
    try Files.read(path, bytesMax: bytesMax)
  }

  package func replace(_ path: String, with bytes: [UInt8]) throws(FileError) {
    try AtomicFile.replace(path, with: bytes)
  }

  package func createDirectories(_ path: String) throws(FileError) {
    try Files.createDirectories(path)
  }

  package func move(_ source: String, to target: String) throws(FileError) {
    try Files.move(source, to: target)
  }

  package func remove(_ path: String) throws(FileError) { try Files.remove(path) }

  package func removeDirectory(_ path: String) throws(FileError) {
    Files.removeTree(path)
    // This reports why something is left.
    if Files.isTaken(path) { try FileError.check(.remove, path) { rmdir(path) } }
  }

  package func syncDirectory(_ path: String) throws(FileError) { try Files.syncDirectory(path) }
}
