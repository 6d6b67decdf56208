import CMartletSupport
import Glibc
import Synchronization

// Disk space for commits on a full disk. It is held in two places:
//
// - Beyond the end of the store's file, where commits use it without another process getting a chance to take it.
// - In a `ReserveFile`, for commits that write to punched holes, and for when a failed commit has truncated the file.
//
// Only the first counts as free space, because another process may take what the second releases.
extension LMDBStorage {
  package func reserve(bytes: Int) -> Bool {
    let hasTail = writing.withLock { writing in
      closeRetired(&writing)
      // A third more, so that the first commit on a full disk does not use up the space.
      writing.tailBytes = bytes + bytes / 3
      return allocateTail(of: writing.environment, writing)
    }
    _ = ReserveFile(beside: path).grow(to: bytes / 2)
    return hasTail || spareBytes >= bytes
  }

  /// Allocates the space beyond the end of the file. Returns false if the disk is too full.
  func allocateTail(of environment: LMDBEnvironment?, _ writing: Writing) -> Bool {
    guard let descriptor = environment?.descriptor, writing.tailBytes > 0 else {
      return true
    }
    let end = FileUtilities.size(of: descriptor)
    let code = martlet_reserve_space(descriptor, Int64(end), Int64(writing.tailBytes))
    return !ReserveFile.isDiskFull(code)
  }

  package func releaseReserve(bytes: Int) -> Bool {
    ReserveFile(beside: path).release(bytes) || releaseTail()
  }

  private func releaseTail() -> Bool {
    writing.withLock { writing in
      guard let descriptor = writing.environment?.descriptor, writing.tailBytes > 0 else {
        return false
      }
      writing.tailBytes = 0
      var status = stat()
      return fstat(descriptor, &status) == 0 && ftruncate(descriptor, status.st_size) == 0
    }
  }

  package var spareBytes: Int {
    var status = stat()
    let allocated =
      stat(path, &status) == 0 ? Int(status.st_blocks) * LMDBEnvironment.blockBytes : 0
    return max(0, allocated - bytesOccupied)
  }
}
