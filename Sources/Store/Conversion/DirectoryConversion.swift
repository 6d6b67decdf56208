import Glibc
package import MartletBase
import MartletFiles
package import MartletMemberFiles
package import MartletStorage

/// Brings a data directory to the current format. `README.md` has the steps.
package struct DirectoryConversion {
  package let facts: ConversionFacts
  private let directory: DataDirectory
  private var copy: ConvertedCopy?

  /// The name of the folder beside the store in which its copy is written.
  static let folderName: String = "conversion"

  /// Looks at the directory, and changes nothing. `encoding` has the data key. Throws `StorageError` for a damaged store or a wrong key.
  package init(
    _ directory: DataDirectory,
    _ encoding: StoreEncoding,
    memory: MemoryPlan = MemoryPlan(.read())
  ) throws {
    let store = try OldStore(at: directory.databaseFile, dataKey: encoding.key, memory: memory)
    self.directory = directory
    facts = ConversionFacts(of: directory, with: store, compresses: encoding.compresses)
    copy = store.map { ConvertedCopy(of: $0, in: directory.conversionFolder, encoding) }
  }

  /// The format of the store, if it is an old one.
  package var oldStoreVersion: Int? { copy?.original.version }

  /// Performs the steps that are due. The directory must be locked, and its store closed.
  ///
  /// Throws `SpaceShortage`, `StorageError`, `FileError`, `DataDirectoryError`, or what `progress` throws.
  package mutating func run(_ progress: ConversionProgress) throws {
    for step in try facts.steps() {
      do {
        try perform(step, progress)
      } catch {
        throw copy?.discard(after: error) ?? error
      }
    }
  }

  package mutating func perform(_ step: ConversionStep, _ progress: ConversionProgress) throws {
    let link = StoreLink(dataDirectory: directory.path)
    switch step {
    case .discardLeftovers: for path in directory.conversionLeftovers { Files.removeTree(path) }
    case .copy: try copy?.write(progress)
    case .verify: try copy?.verify(progress)
    case .raiseIdentity: try directory.renewIdentity()
    case .replaceStore:
      // This closes the original, so that its space is freed with its last name.
      guard let path = copy.take()?.path else { return }
      defer { Files.removeTree(directory.conversionFolder) }
      try OpenFile(reading: path).takeOwner(of: directory.databaseFile)
      // In a copied directory, the link has no marker yet, and would be taken for a second store.
      try link.refresh()
      try Files.move(path, to: directory.databaseFile)
      try Files.syncDirectory(directory.databasePath)
    // Whoever opens the store tries again, and reports a failure.
    case .relink: try? link.refresh()
    }
  }
}

extension ConversionFacts {
  /// `store` is the one that the directory's member would use, if that has an old format.
  package init(of directory: DataDirectory, with store: OldStore?, compresses: Bool) {
    self.init(folder: directory.databasePath)
    neededBytes = store?.size.bytesOfCopy(compresses: compresses)
    hasOldIdentity = directory.identity.map { $0.format < DirectoryIdentity.formatVersion } ?? false
    freeBytes = DiskSpace.freeBytes(at: directory.databasePath)
    guard directory.conversionLeftovers.contains(where: Files.isTaken) else { return }
    let files: [String] = [
      "\(directory.conversionFolder)/\(DataDirectory.databaseName)",
      LMDBStorage.copyPath(of: directory.databaseFile),
    ]
    leftoverBytes = files.compactMap { try? OpenFile(reading: $0).size() }.reduce(0, +)
  }
}

extension DataDirectory {
  fileprivate var conversionFolder: String { "\(databasePath)/\(DirectoryConversion.folderName)" }

  /// Earlier releases converted a store by defragmenting it.
  fileprivate var conversionLeftovers: [String] {
    [conversionFolder, LMDBStorage.copyPath(of: databaseFile)]
  }
}
