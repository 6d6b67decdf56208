import Glibc
package import MartletCrypto
import MartletFiles
import Synchronization

// Reads the store of a stopped member.
extension LMDBStorage {
  /// Opens the file read-only. Unless `isVerified`, only metadata may be read.
  package static func inspecting(
    _ path: String,
    key: SecretKey?,
    isVerified: Bool = true
  ) throws(StorageError) -> LMDBStorage {
    var options = Options()
    options.isReadOnly = true
    options.checksPagesDuringScan = !isVerified
    options.encoding.key = key
    let base = try LMDBStorage(path: path, options: options)
    // A tool that reads only some records must not present a damaged file as intact.
    if isVerified { _ = try base.scrub { _ in true } }
    return base
  }

  /// Writes a copy of a read-only store's file, which need not have a name any more.
  package func copyFile(to copyPath: String) throws(StorageError) {
    let environment: LMDBEnvironment = try use().0
    defer { environment.uses.subtract(1, ordering: .releasing) }
    let target: OpenFile = try StorageError.wrapping(OpenFile(copyPath, flags: O_WRONLY | O_CREAT))
    let pieceBytes: Int = 1 << 20
    for offset in stride(from: 0, to: bytesOnDisk, by: pieceBytes) {
      let count: Int = min(pieceBytes, bytesOnDisk - offset)
      guard
        let piece = try FileUtilities.read(environment.descriptor, count, at: offset, path: path)
      else { throw .corrupt(path: path, reason: "it was truncated while it was being read") }
      try StorageError.wrapping(target.write(piece))
    }
  }

  /// Whether the file is missing, or its creation was interrupted.
  package static func isBlank(_ path: String) throws(StorageError) -> Bool {
    if try LMDBHeader.check(path: path) { return true }
    let file: OpenFile = try StorageError.wrapping(OpenFile(reading: path))
    defer { file.close() }
    return try LMDBHeader.newest(file.descriptor, path: path).tree(isMain: true).root == nil
  }
}
