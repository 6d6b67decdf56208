#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Whether it is an error that a directory cannot be synced.
package enum DirectorySync: Sendable {
  case required
  /// A directory is skipped if it is gone, lacks read permission, or is on a file system that does not sync directories.
  case ifPossible
}

/// Operations on paths and directories.
package enum Files {
  /// Whether a file or directory exists. Follows symbolic links.
  package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

  /// Whether the name is in use, even by a symbolic link without a target.
  package static func isTaken(_ path: String) -> Bool {
    var status = stat()
    return lstat(path, &status) == 0
  }

  /// The directory that contains `path`.
  package static func parent(of path: String) -> String {
    var path = path[...]
    while path.count > 1, path.hasSuffix("/") { path = path.dropLast() }
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
  }

  /// The first `bytesMax` bytes of a file, or nil if it does not exist.
  package static func read(_ path: String, bytesMax: Int) throws(FileError) -> [UInt8]? {
    do {
      return try OpenFile(reading: path).read(bytesMax: bytesMax)
    } catch {
      guard error.isMissing else { throw error }
      return nil
    }
  }

  /// The names in a directory, sorted.
  package static func list(_ directory: String) throws(FileError) -> [String] {
    guard let stream = opendir(directory) else {
      throw FileError(operation: .list, path: directory, code: errno)
    }
    defer { closedir(stream) }
    var names: [String] = []
    while true {
      errno = 0
      guard let entry = readdir(stream) else {
        guard errno == 0 else { throw FileError(operation: .list, path: directory, code: errno) }
        return names.sorted()
      }
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
        String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
      }
      if name != ".", name != ".." { names.append(name) }
    }
  }

  /// Creates a directory and its missing parents with mode 0700, and makes their names durable. Does nothing if the
  /// path exists.
  package static func createDirectories(
    _ path: String,
    _ directorySync: DirectorySync = .required
  ) throws(FileError) {
    if exists(path) { return }
    let parent = parent(of: path)
    if parent != path, !exists(parent) { try createDirectories(parent, directorySync) }
    do {
      try FileError.check(.createDirectory, path) { mkdir(path, 0o700) }
    } catch {
      // Another process may have been faster.
      guard exists(path) else { throw error }
    }
    try syncDirectory(parent, directorySync)
  }

  /// Creates a directory with mode 0700, and returns its path: `prefix` and six random characters.
  package static func createTemporaryDirectory(prefix: String) throws(FileError) -> String {
    var template = Array("\(prefix)XXXXXX".utf8CString)
    try FileError.check(.createDirectory, prefix + "XXXXXX") { mkdtemp(&template) == nil ? -1 : 0 }
    return String(
      decoding: template.dropLast().map { UInt8(truncatingIfNeeded: $0) },
      as: UTF8.self
    )
  }

  /// Makes the creation, renaming and removal of names in a directory durable.
  package static func syncDirectory(
    _ path: String,
    _ directorySync: DirectorySync = .required
  ) throws(FileError) {
    do {
      try OpenFile(path, flags: O_RDONLY | O_DIRECTORY).sync()
    } catch {
      let impossible: [Int32] = [EACCES, EPERM, ENOENT, ENOTDIR, EINVAL, ENOTSUP]
      if impossible.contains(error.code), directorySync == .ifPossible { return }
      throw FileError(operation: .syncDirectory, path: path, code: error.code)
    }
  }

  /// Renames a file or directory, and replaces an existing target.
  package static func move(_ source: String, to target: String) throws(FileError) {
    try FileError.check(.rename, source) { rename(source, target) }
  }

  /// Removes a file.
  package static func remove(_ path: String) throws(FileError) {
    try FileError.check(.remove, path) { unlink(path) }
  }

  /// Removes a file, or a directory with its content, as far as possible. Does not follow symbolic links.
  package static func removeTree(_ path: String) {
    var status = stat()
    if lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR {
      for name in (try? list(path)) ?? [] { removeTree("\(path)/\(name)") }
      rmdir(path)
    } else {
      unlink(path)
    }
  }
}
