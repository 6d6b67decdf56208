import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// An open file descriptor. It is closed by `close()` or with the last reference, and child processes do not keep it.
package final class OpenFile: Sendable {
  package let path: String
  package let descriptor: Int32
  private let isClosed = Atomic<Bool>(false)

  /// Opens the file with the flags of open(2). `permissions` apply if the file is created.
  package init(_ path: String, flags: Int32, permissions: Int = 0o600) throws(FileError) {
    self.path = path
    descriptor = try FileError.check(.open, path) {
      open(path, flags | O_CLOEXEC, mode_t(permissions))
    }
  }

  /// Opens an entry of an open directory. Fails if the entry is a symbolic link. `name` has no slash and no zero byte.
  package init(
    _ name: [UInt8],
    in directory: OpenFile,
    flags: Int32,
    permissions: Int = 0o600
  ) throws(FileError) {
    let terminated: [CChar] = name.map { CChar(truncatingIfNeeded: $0) } + [0]
    path = "\(directory.path)/\(String(decoding: name, as: UTF8.self))"
    descriptor = try FileError.check(.open, path) {
      openat(directory.descriptor, terminated, flags | O_CLOEXEC | O_NOFOLLOW, mode_t(permissions))
    }
  }

  package convenience init(reading path: String) throws(FileError) {
    try self.init(path, flags: O_RDONLY)
  }

  /// Opens an existing file, such as a FIFO or a device, to write at its end.
  package convenience init(appending path: String) throws(FileError) {
    try self.init(path, flags: O_WRONLY | O_APPEND | O_NOCTTY)
  }

  /// Creates a file, which must not exist.
  package convenience init(creating path: String) throws(FileError) {
    try self.init(path, flags: O_WRONLY | O_CREAT | O_EXCL)
  }

  /// Holds an exclusive flock until the file is closed or the process ends. A missing file is created. Does not wait:
  /// the error `isLocked` if the lock is held, by this process or another.
  package convenience init(locking path: String) throws(FileError) {
    try self.init(path, flags: O_RDWR | O_CREAT)
    try FileError.check(.lock, path) { flock(descriptor, LOCK_EX | LOCK_NB) }
  }

  deinit {
    close()
  }

  /// Further calls do nothing; no other method may be called afterwards.
  package func close() {
    guard !isClosed.exchange(true, ordering: .relaxed) else { return }
    // Closing does not release a lock while a new child process still has the descriptor.
    _ = flock(descriptor, LOCK_UN)
    // An error does not matter: data that must be durable was synced, or its sync has failed.
    _ = closeDescriptor(descriptor)
  }

  /// Whether `path` leads to nothing or to another file by now. Other errors do not count.
  package var hasLostItsPath: Bool {
    var named = stat()
    guard stat(path, &named) == 0 else { return errno == ENOENT }
    var own = stat()
    return fstat(descriptor, &own) == 0 && (own.st_dev, own.st_ino) != (named.st_dev, named.st_ino)
  }

  /// Whether this is a regular file, as opposed to a directory, a device or a pipe.
  package var isRegular: Bool {
    var status = stat()
    return fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
  }

  /// The length in bytes, also of a block device. Moves the file offset to the end.
  package func size() throws(FileError) -> Int {
    Int(try FileError.check(.size, path) { lseek(descriptor, 0, SEEK_END) })
  }

  /// Fills `target` with the bytes at `offset`, or at the file offset if that is nil. Returns their number, which is
  /// smaller only at the end of the file.
  package func read(
    into target: UnsafeMutableRawBufferPointer,
    at offset: Int? = nil
  ) throws(FileError) -> Int {
    var done = 0
    while done < target.count, let base = target.baseAddress {
      let count = try FileError.check(.read, path) {
        guard let offset else {
          return readDescriptor(descriptor, base + done, target.count - done)
        }
        return pread(descriptor, base + done, target.count - done, off_t(offset + done))
      }
      if count == 0 { break }
      done += count
    }
    return done
  }

  /// Reads `bytesMax` bytes, or fewer at the end of the file. Memory grows with the bytes that are read.
  package func read(bytesMax: Int, at offset: Int? = nil) throws(FileError) -> [UInt8] {
    let chunk = UnsafeMutableRawBufferPointer.allocate(
      byteCount: min(bytesMax, 64 << 10),
      alignment: 16
    )
    defer { chunk.deallocate() }
    var bytes: [UInt8] = []
    while bytes.count < bytesMax {
      let part = UnsafeMutableRawBufferPointer(rebasing: chunk.prefix(bytesMax - bytes.count))
      let count = try read(into: part, at: offset.map { $0 + bytes.count })
      bytes += part[..<count]
      if count < part.count { break }
    }
    return bytes
  }

  /// Writes all of `bytes` at `offset`, or at the file offset if that is nil. After an error, any part of them may
  /// have been written.
  package func write(_ bytes: UnsafeRawBufferPointer, at offset: Int? = nil) throws(FileError) {
    var done = 0
    while done < bytes.count, let base = bytes.baseAddress {
      let count = try FileError.check(.write, path) {
        guard let offset else {
          return writeDescriptor(descriptor, base + done, bytes.count - done)
        }
        return pwrite(descriptor, base + done, bytes.count - done, off_t(offset + done))
      }
      guard count > 0 else { throw FileError(operation: .write, path: path, code: EIO) }
      done += count
    }
  }

  package func write(_ bytes: [UInt8]) throws(FileError) {
    try bytes.withUnsafeBytes { bytes in Result { () throws(FileError) in try write(bytes) } }.get()
  }

  /// Makes the content durable (fsync), but not the file's name.
  package func sync() throws(FileError) {
    try FileError.check(.syncData, path) { fsync(descriptor) }
  }
}

// The methods of `OpenFile` hide these functions, and the name of their module depends on the platform.
private func closeDescriptor(_ descriptor: Int32) -> Int32 { close(descriptor) }
private let readDescriptor: @Sendable (Int32, UnsafeMutableRawPointer, Int) -> Int = {
  read($0, $1, $2)
}
private let writeDescriptor: @Sendable (Int32, UnsafeRawPointer, Int) -> Int = { write($0, $1, $2) }
