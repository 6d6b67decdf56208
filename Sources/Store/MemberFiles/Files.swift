import Glibc

/// The file operations that the data directory needs.
enum Files {
  static func exists(_ path: String) -> Bool {
    access(path, F_OK) == 0
  }

  /// Whether a directory contains no files. Subdirectories do not count: a separate file system has
  /// `lost+found`, and some file systems show their snapshots as directories.
  static func hasNoFiles(_ path: String) throws(DataDirectoryError) -> Bool {
    guard let directory = opendir(path) else { throw .failed(file: path, errno) }
    defer { closedir(directory) }
    while let entry = readdir(directory) {
      let name = withUnsafeBytes(of: entry.pointee.d_name) { bytes in
        String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
      }
      // EACCES means that it is a directory of another user, such as `lost+found`, which belongs to root.
      guard access("\(path)/\(name)/.", F_OK) == 0 || errno == EACCES else { return false }
    }
    return true
  }

  /// The first `bytesMax` bytes of the file, or nil when there is no such file.
  static func read(_ path: String, bytesMax: Int) throws(DataDirectoryError) -> [UInt8]? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    if descriptor < 0 {
      if errno == ENOENT { return nil }
      throw .failed(file: path, errno)
    }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: bytesMax)
    while bytes.count < bytesMax {
      let count = Glibc.read(descriptor, &chunk, bytesMax - bytes.count)
      if count < 0 && errno == EINTR { continue }
      guard count >= 0 else { throw .failed(file: path, errno) }
      if count == 0 { break }
      bytes += chunk[..<count]
    }
    return bytes
  }

  /// Replaces a file as a whole: after a crash there is either the old one or the new one.
  static func replace(_ path: String, with text: String) throws(DataDirectoryError) {
    let temporary = path + ".tmp"
    let descriptor = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .failed(file: temporary, errno) }
    let code = writeAndSync(Array(text.utf8), descriptor)
    close(descriptor)
    guard code == 0 else { throw .failed(file: temporary, code) }
    guard rename(temporary, path) == 0 else { throw .failed(file: path, errno) }
    try syncDirectory(of: path)
  }

  /// Overwrites a file that fits into one disk sector with a text that is no shorter. The disk writes the sector completely
  /// or not at all, and unlike `replace` this works when the disk is full.
  static func overwriteSector(of path: String, with text: String) throws(DataDirectoryError) {
    precondition(text.utf8.count <= 512, "\(text.utf8.count) bytes are more than a sector")
    let descriptor = open(path, O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .failed(file: path, errno) }
    defer { close(descriptor) }
    let code = writeAndSync(Array(text.utf8), descriptor)
    guard code == 0 else { throw .failed(file: path, code) }
  }

  /// Returns 0, or the errno of the call that failed.
  private static func writeAndSync(_ bytes: [UInt8], _ descriptor: Int32) -> Int32 {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
      if count < 0 && errno == EINTR { continue }
      guard count > 0 else { return count == 0 ? EIO : errno }
      rest = rest.dropFirst(count)
    }
    return fsync(descriptor) == 0 ? 0 : errno
  }

  /// The directory that `path` is in.
  static func parent(of path: String) -> String {
    var path = path[...]
    while path.count > 1, path.hasSuffix("/") { path = path.dropLast() }
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
  }

  /// Makes the directory entry of `path` durable.
  static func syncDirectory(of path: String) throws(DataDirectoryError) {
    let parent = parent(of: path)
    let descriptor = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .failed(file: parent, errno) }
    defer { close(descriptor) }
    guard fsync(descriptor) == 0 else { throw .failed(file: parent, errno) }
  }
}
