import Glibc
import MartletFiles

/// A check of a file's pages that has covered the named keys so far. One thread at a time may use it.
final class SuspendedCheck: @unchecked Sendable {
  // Safe to share: `LMDBStorage` hands it to one thread.
  /// Valid as long as this object, which owns its descriptor.
  let structure: LMDBStructure
  private let file: OpenFile

  /// Nil if the file cannot be read, or must be checked completely before it is opened. That applies to a file that continues beyond its
  /// last page, because opening truncates it at the page that its header names. For a file with an index, which is too large for
  /// that, it is enough that the header's counts confirm the page.
  init?(_ path: String, _ pageCache: PageCacheCalls) throws(StorageError) {
    guard let file = try? OpenFile(reading: path), file.isRegular,
      let header = try? LMDBHeader.newest(file.descriptor, path: path)
    else { return nil }
    // The check requests the pages that it needs. The kernel's read-ahead would add others, which the scan needs much later.
    posix_fadvise(file.descriptor, 0, 0, POSIX_FADV_RANDOM)
    self.file = file
    structure = try LMDBStructure.begin(file.descriptor, header, path: path, pageCache: pageCache)
    guard
      FileUtilities.size(of: file.descriptor) <= Int(header.lastPage + 1) * header.pageBytes
        || (structure.hasIndex && structure.accountsForAllPages)
    else { return nil }
  }
}
