#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// A file that appears at its path complete or not at all, also after a crash.
///
/// It is written under a temporary name. `commit` syncs it, renames it and syncs the directory, in this order. Without
/// a commit, the temporary file is removed with the last reference.
package final class AtomicFile {
  /// The file to write to.
  package let temporary: OpenFile
  private let path: String
  private var hasTemporaryName = true

  /// Creates the file `path + suffix`. An existing file of that name is truncated and keeps its permissions. With
  /// `isExclusive` it is removed instead, so that `permissions` always apply and no symbolic link is followed.
  package init(
    _ path: String,
    suffix: String = ".tmp",
    permissions: Int = 0o600,
    isExclusive: Bool = false
  ) throws(FileError) {
    if isExclusive { unlink(path + suffix) }
    let flags = O_WRONLY | O_CREAT | (isExclusive ? O_EXCL : O_TRUNC)
    temporary = try OpenFile(path + suffix, flags: flags, permissions: permissions)
    self.path = path
  }

  deinit {
    discard()
  }

  /// Replaces the file at the path, durably. A symbolic link there is replaced, not followed. After an error the old
  /// file is unchanged, unless the failed operation is `syncDirectory`.
  package func commit(_ directorySync: DirectorySync = .required) throws(FileError) {
    try temporary.sync()
    temporary.close()
    try Files.move(temporary.path, to: path)
    hasTemporaryName = false
    try Files.syncDirectory(Files.parent(of: path), directorySync)
  }

  /// Removes the temporary file, unless it was committed.
  package func discard() {
    temporary.close()
    if hasTemporaryName { unlink(temporary.path) }
    hasTemporaryName = false
  }

  /// Replaces the file at `path` with `bytes`, by way of `path + ".tmp"`.
  package static func replace(_ path: String, with bytes: [UInt8]) throws(FileError) {
    let file = try AtomicFile(path)
    try file.temporary.write(bytes)
    try file.commit()
  }
}
