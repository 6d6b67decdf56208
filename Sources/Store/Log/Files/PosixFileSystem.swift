import Glibc
package import MartletFiles

/// The operating system's files.
package struct PosixFileSystem: FileSystem {
  /// Whether `syncData` waits for the disk. Otherwise acknowledged writes may be lost when the machine stops.
  package let isDurable: Bool

  /// The alignment of direct reads, which suits all common sector sizes.
  private static let directAlignment = 4096
  /// FS_IOC_GETVERSION, which reads the generation of an inode.
  private static let generationRequest: UInt = 0x8008_7601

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
    case .readFromDisk:
      if let direct = try? OpenFile(path, flags: O_RDONLY | __O_DIRECT) {
        direct
      } else {
        try OpenFile(reading: path)
      }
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

  package func readFromDisk(
    _ file: OpenFile,
    into target: UnsafeMutableRawBufferPointer,
    at offset: Int
  ) throws(FileError) -> Int {
    let alignment = Self.directAlignment
    let skipped = offset % alignment
    let length = (skipped + target.count + alignment - 1) / alignment * alignment
    let buffer = UnsafeMutableRawPointer.allocate(byteCount: max(length, 1), alignment: alignment)
    defer { buffer.deallocate() }
    let count = pread(file.descriptor, buffer, length, off_t(offset - skipped))
    guard count >= skipped + target.count else {
      // An ordinary read tells the end of the file from an error, and works where direct reads do not.
      if count < 0, errno == EIO { throw FileError(operation: .read, path: file.path, code: EIO) }
      _ = fcntl(file.descriptor, F_SETFL, 0)
      return try file.read(into: target, at: offset)
    }
    target.copyMemory(from: UnsafeRawBufferPointer(start: buffer + skipped, count: target.count))
    return target.count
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

  package func bootID() -> UInt64? {
    guard let text = try? Files.read("/proc/sys/kernel/random/boot_id", bytesMax: 64) else {
      return nil
    }
    let digits = text.filter { $0 != UInt8(ascii: "-") }.prefix(16)
    return UInt64(String(decoding: digits, as: UTF8.self), radix: 16)
  }

  package func identity(_ file: OpenFile) -> UInt64 {
    var status = stat()
    _ = fstat(file.descriptor, &status)
    // Inode numbers are reused. The generation tells the uses apart, on file systems that have one.
    var generation: UInt64 = 0
    _ = withUnsafeMutablePointer(to: &generation) {
      ioctl(file.descriptor, Self.generationRequest, UnsafeMutableRawPointer($0))
    }
    return UInt64(status.st_ino) ^ generation << 32
  }
}
