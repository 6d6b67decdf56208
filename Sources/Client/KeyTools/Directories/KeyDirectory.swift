import Glibc
import MartletFiles

/// A directory with one file for each key.
///
/// Paths are opened one name at a time without following symbolic links, so nothing outside the directory is read or
/// written, even if it changes meanwhile.
struct KeyDirectory {
  typealias Path = KeyFileName.Path

  /// Exists while an export runs, and after it has failed.
  static let unfinishedMarker: [UInt8] = Array(".martletctl-unfinished".utf8)

  let root: OpenFile
  /// The files that are keys, sorted by name at each level.
  private(set) var files: [Path] = []
  /// The files and directories that are not, apart from git's own.
  private(set) var ignored: [Path] = []

  /// Lists the directory. Throws if it has a symbolic link, a device, a FIFO or a socket whose name is not ignored.
  init(_ path: String) throws {
    var name: Substring = path[...]
    while name.count > 1, name.hasSuffix("/") { name.removeLast() }
    root = try InputError.wrapping(OpenFile(String(name), flags: O_RDONLY | O_DIRECTORY))
    try list(root, at: [])
  }

  var isUnfinished: Bool { ignored.contains([Self.unfinishedMarker]) }

  /// A path for a message.
  func text(_ path: Path) -> String {
    KeyText.quoted(Array(([Array(root.path.utf8)] + path).joined(separator: [UInt8(ascii: "/")])))
  }

  func value(at path: Path) throws -> [UInt8] {
    if let value = try valueIfClear(at: path) { return value }
    throw InputError(
      .content,
      "\(text(path)) ends with blanks; remove them, or add %raw to the name to keep every byte"
    )
  }

  /// Nil if the content is ambiguous.
  func valueIfClear(at path: Path) throws -> [UInt8]? {
    let limit: Int = KeyEntry.valueBytesMax
    // A FIFO that has replaced the file must not block.
    let file: OpenFile = try open(path, flags: O_RDONLY | O_NONBLOCK)
    guard file.isRegular else { throw InputError(.content, "\(text(path)) is not a regular file") }
    let content: [UInt8] = try InputError.wrapping(file.read(bytesMax: limit + 1))
    guard content.count <= limit else {
      throw InputError(.content, "\(text(path)) is larger than \(limit) bytes")
    }
    return KeyFileName.isRaw(path) ? content : KeyFileContent.value(of: content)
  }

  func open(_ path: Path, flags: Int32) throws -> OpenFile {
    try InputError.wrapping(OpenFile(path[path.count - 1], in: try parent(of: path), flags: flags))
  }

  /// The directory that contains the last name of `path`.
  func parent(of path: Path, creating: Bool = false) throws(FileError) -> OpenFile {
    var directory: OpenFile = root
    for name in path.dropLast() {
      if creating, mkdirat(directory.descriptor, name.terminated, 0o700) != 0, errno != EEXIST {
        throw FileError(operation: .createDirectory, path: directory.path(of: name), code: errno)
      }
      directory = try OpenFile(name, in: directory, flags: O_RDONLY | O_DIRECTORY)
    }
    return directory
  }

  private mutating func list(_ directory: OpenFile, at parent: Path) throws {
    guard parent.count < KeyFileName.depthMax else {
      throw InputError(.content, "\(text(parent)) is nested too deeply")
    }
    for name in try InputError.wrapping(directory.names()) {
      let path: Path = parent + [name]
      guard !KeyFileName.isIgnored(name) else {
        if !name.starts(with: ".git".utf8) { ignored.append(path) }
        continue
      }
      switch try InputError.wrapping(directory.mode(of: name)).map({ $0 & S_IFMT }) {
      case nil: continue
      case S_IFREG?: files.append(path)
      case S_IFDIR?:
        let flags: Int32 = O_RDONLY | O_DIRECTORY
        try list(try InputError.wrapping(OpenFile(name, in: directory, flags: flags)), at: path)
      case S_IFLNK?:
        throw InputError(
          .content,
          "\(text(path)) is a symbolic link, and links are not followed; replace it by a copy"
        )
      default: throw InputError(.content, "\(text(path)) is not a regular file or a directory")
      }
    }
  }
}

extension OpenFile {
  /// The names in this directory, sorted. Unlike those of `Files.list`, they need not be UTF-8.
  fileprivate func names() throws(FileError) -> [[UInt8]] {
    let copy: Int32 = try FileError.check(.list, path) { dup(descriptor) }
    guard let stream = fdopendir(copy) else {
      let error = FileError(operation: .list, path: path, code: errno)
      Glibc.close(copy)
      throw error
    }
    defer { closedir(stream) }
    var names: [[UInt8]] = []
    while true {
      errno = 0
      guard let entry = readdir(stream) else { break }
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { Array($0.prefix { $0 != 0 }) }
      if !name.elementsEqual(".".utf8), !name.elementsEqual("..".utf8) { names.append(name) }
    }
    guard errno == 0 else { throw FileError(operation: .list, path: path, code: errno) }
    return names.sorted { $0.lexicographicallyPrecedes($1) }
  }

  /// The type and permissions of an entry of this directory, and not of a link's target; nil if there is no such entry.
  func mode(of name: [UInt8]) throws(FileError) -> mode_t? {
    var status = stat()
    if fstatat(descriptor, name.terminated, &status, AT_SYMLINK_NOFOLLOW) == 0 {
      return status.st_mode
    }
    let code: Int32 = errno
    guard code == ENOENT else {
      throw FileError(operation: .open, path: path(of: name), code: code)
    }
    return nil
  }

  func path(of name: [UInt8]) -> String { "\(path)/\(String(decoding: name, as: UTF8.self))" }
}

extension [UInt8] {
  /// A name for a system call.
  var terminated: [CChar] { map { CChar(truncatingIfNeeded: $0) } + [0] }
}
