// The decisions of a conversion, without I/O.

/// The size of an old store's records, in bytes.
package struct OldStoreSize: Equatable, Sendable {
  package var storedBytes: Int
  /// Their size without compression.
  package var plainBytes: Int

  package init(storedBytes: Int, plainBytes: Int) {
    self.storedBytes = storedBytes
    self.plainBytes = plainBytes
  }

  /// The space for a copy. Checksums, encryption and an index rarely add more than a quarter.
  package func bytesOfCopy(compresses: Bool) -> Int {
    let records: Int = compresses ? storedBytes : max(storedBytes, plainBytes)
    return records + records / 4 + 1 << 20
  }
}

/// One step of a directory's conversion. After a kill during or after any of them, the directory has all its data.
package enum ConversionStep: CaseIterable, Sendable {
  /// Deletes the files of a conversion that was interrupted.
  case discardLeftovers
  /// Writes the records to a new file, and syncs it.
  case copy
  /// Reads that file back, and compares it with the original.
  case verify
  /// Closes the directory to releases that cannot read the new file.
  case raiseIdentity
  /// Renames the new file over the original.
  case replaceStore
  /// Moves the store's second name to the new file, which frees the original's space.
  case relink
}

/// What a conversion knows about a data directory.
package struct ConversionFacts: Sendable {
  /// The folder of the store.
  package var folder: String
  /// The space that the store's copy needs; nil if there is no old store.
  package var neededBytes: Int?
  package var hasOldIdentity: Bool = false
  /// The space of an interrupted conversion's files; nil if there are none.
  package var leftoverBytes: Int?
  /// Nil if the file system does not report it.
  package var freeBytes: Int?

  package init(folder: String) { self.folder = folder }

  /// The steps that are due, in their order.
  package func steps() throws(SpaceShortage) -> [ConversionStep] {
    if let neededBytes, let freeBytes, freeBytes + (leftoverBytes ?? 0) < neededBytes {
      throw SpaceShortage(
        in: folder,
        neededBytes: neededBytes,
        freeBytes: freeBytes + (leftoverBytes ?? 0)
      )
    }
    return ConversionStep.allCases.filter { step in
      switch step {
      case .discardLeftovers: leftoverBytes != nil
      case .raiseIdentity: hasOldIdentity
      case .copy, .verify, .replaceStore, .relink: neededBytes != nil
      }
    }
  }
}

/// The disk has no room for the converted copy of a store.
package struct SpaceShortage: Error, Equatable, CustomStringConvertible {
  package let folder: String
  package let neededBytes: Int
  package let freeBytes: Int
  /// The variable that selects another folder, if there is one.
  var setting: String?

  package init(in folder: String, neededBytes: Int, freeBytes: Int) {
    self.folder = folder
    self.neededBytes = neededBytes
    self.freeBytes = freeBytes
  }

  package var description: String {
    let needed: Int = (neededBytes + 1 << 20 - 1) >> 20
    let free: Int = freeBytes >> 20
    // The disk may have filled up although the estimate had fit.
    let remedy: String =
      neededBytes > freeBytes
      ? "free \(needed - free) MiB" : "free more space, and check the quotas"
    return "no space left on device: converting the store to the current format needs about "
      + "\(needed) MiB in \(folder), where \(free) MiB are free. The store is unchanged; \(remedy)"
      + (setting.map { ", or select another directory with \($0)" } ?? "")
  }
}
