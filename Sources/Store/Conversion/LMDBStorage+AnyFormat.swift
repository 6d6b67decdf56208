import Glibc
package import MartletCrypto
import MartletFiles
import MartletMemberFiles
package import MartletStorage

extension LMDBStorage {
  /// Like `inspecting`, but the file may have any format. An old one stays as it is, and is read through a converted copy, which has
  /// no name and vanishes when the store is closed.
  ///
  /// The copy is made in `parent`, which the caller must have locked; without it, in `TMPDIR` or /var/tmp. Unless `isVerified`, it has
  /// only the metadata.
  package static func inspectingAnyFormat(
    _ path: String,
    key: SecretKey?,
    isVerified: Bool = true,
    scratchIn parent: String? = nil,
    _ progress: ConversionProgress
  ) throws -> LMDBStorage {
    var options = Options()
    guard let original = try OldStore(at: path, dataKey: key, memory: options.memory) else {
      return try inspecting(path, key: key, isVerified: isVerified)
    }
    let folder: String =
      try parent.map { "\($0)/\(DirectoryConversion.folderName)" }
      ?? TemporarySpace(fallback: "/var/tmp").createDirectory(prefix: "martletutl-\(getpid())-")
    defer { Files.removeTree(folder) }
    var copy = ConvertedCopy(of: original, in: folder, StoreEncoding(key: key))
    copy.hasChanges = isVerified
    do {
      // A process that was killed may have left one.
      unlink(copy.path)
      try copy.write(progress)
      try copy.verify(progress)
    } catch {
      let failure: any Error = copy.discard(after: error)
      guard var shortage = failure as? SpaceShortage, parent == nil else { throw failure }
      shortage.setting = "TMPDIR"
      throw shortage
    }
    options.isReadOnly = true
    options.encoding.key = key
    return try LMDBStorage(path: copy.path, options: options)
  }
}
