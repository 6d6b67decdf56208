import FoundationEssentials
import Glibc
import MartletEtcdFiles

func errorText(_ code: Int32) -> String { String(cString: strerror(code)) }

/// Operations on files and directories for the offline tools.
enum SystemFiles {
  /// Whether something exists at `path`, even a symbolic link without a target.
  static func exists(_ path: String) -> Bool {
    var link = [CChar](repeating: 0, count: 1)
    return access(path, F_OK) == 0 || readlink(path, &link, 1) >= 0
  }

  /// The names in a directory; nil when `path` is not a directory that can be read.
  static func names(in path: String) -> [String]? {
    try? FileManager.default.contentsOfDirectory(atPath: path + "/.")
  }

  static func rename(_ path: String, to newPath: String) throws(MigrationError) {
    guard Glibc.rename(path, newPath) == 0 else {
      throw .failed(operation: "renaming \(path) to \(newPath)", code: errno)
    }
  }

  /// Removes everything at `path`. Errors are ignored.
  static func removeTree(_ path: String) {
    try? FileManager.default.removeItem(atPath: path)
  }

  /// Makes a directory, which must not exist.
  static func makeDirectory(_ path: String) throws(MigrationError) {
    guard mkdir(path, 0o700) == 0 else {
      throw .failed(operation: "making \(path)", code: errno)
    }
  }

  /// Makes the missing parent directories of `path`, and makes them durable.
  static func makeParents(of path: String) throws(MigrationError) {
    let parent = parent(of: path)
    guard !exists(parent) else { return }
    try makeParents(of: parent)
    try makeDirectory(parent)
    try syncDirectory(Self.parent(of: parent))
  }

  /// Makes a new directory for temporary files.
  static func makeTemporaryDirectory() throws(MigrationError) -> String {
    let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
    let path =
      "\(parent)/martletutl-\(getpid())-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
    try makeDirectory(path)
    return path
  }

  /// Makes the entries of a directory durable.
  static func syncDirectory(_ path: String) throws(MigrationError) {
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .failed(operation: "opening \(path)", code: errno) }
    defer { close(descriptor) }
    guard fsync(descriptor) == 0 else { throw .failed(operation: "syncing \(path)", code: errno) }
  }

  /// The directory that contains `path`.
  static func parent(of path: String) -> String {
    var path = path[...]
    while path.count > 1, path.hasSuffix("/") { path = path.dropLast() }
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
  }
}
