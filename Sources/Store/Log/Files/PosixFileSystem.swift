import Glibc
package import MartletFiles

/// The operating system's files.
package struct PosixFileSystem: FileSystem {
  /// Whether `syncData` waits for the disk. Otherwise acknowledged writes may be lost when the machine stops.
  private let isDurable: Bool

  package init(isDurable: Bool = true) {
    self.isDurable = isDurable
  }

  package func createDirectory(_ path: String) throws(FileError) {
    try Files.createDirectories(path)
  }

  package func list(_ directory: String) throws(FileError) -> [String] { try Files.list(directory) }

  package func open(_ path: String, _ mode: FileMode) throws(FileError) -> OpenFile {
    switch mode {
    case .read: try OpenFile(reading: path)
    case .readWrite: try OpenFile(path, flags: O_RDWR)
    case .create: try OpenFile(path, flags: O_RDWR | O_CREAT | O_TRUNC)
    }
  }

  package func close(_ file: OpenFile) { file.close() }

  package func size(_ file: OpenFile) throws(FileError) -> Int { try file.size() }

  package func read(
    _ file: OpenFile,
    into target: UnsafeMutableRawBufferPointer,
    at offset: Int
  ) throws(FileError) -> Int {
    try file.read(into: target, at: offset)
  }

  package func write(
    _ file: OpenFile,
    _ bytes: UnsafeRawBufferPointer,
    at offset: Int
  ) throws(FileError) {
    try file.write(bytes, at: offset)
  }

  package func preallocate(_ file: OpenFile, bytes: Int) throws(FileError) {
    // Unlike fallocate(2), this also works on file systems that cannot allocate ahead.
    var code: Int32
    repeat {
      code = posix_fallocate(file.descriptor, 0, off_t(bytes))
    } while code == EINTR
    guard code == 0 else { throw FileError(operation: .preallocate, path: file.path, code: code) }
  }

  package func syncData(_ file: OpenFile) throws(FileError) {
    if isDurable { try FileError.check(.syncData, file.path) { fdatasync(file.descriptor) } }
  }

  package func syncDirectory(_ path: String) throws(FileError) { try Files.syncDirectory(path) }

  package func rename(_ source: String, to target: String) throws(FileError) {
    try Files.move(source, to: target)
  }

  package func remove(_ path: String) throws(FileError) { try Files.remove(path) }

  package func lock(_ path: String) throws(FileError) -> OpenFile { try OpenFile(locking: path) }

  package func salt() -> UInt64 { .random(in: 0 ... .max) }
}
