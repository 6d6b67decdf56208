import CMartletSupport
import Glibc

/// A file without content that holds disk space for another file, and gives it up when the disk is full.
package struct ReserveFile: Sendable {
  private let path: String

  /// The file grows in steps of this size, because some file systems allocate all of a request or nothing.
  private static let stepBytes = 1 << 20

  package init(at path: String) {
    self.path = path
  }

  /// The reserve for the file at `owner`, which lies beside it.
  init(beside owner: String) {
    self.init(at: owner + ".reserve")
  }

  /// The disk space that the file holds.
  package var bytes: Int {
    var status = stat()
    guard stat(path, &status) == 0 else { return 0 }
    return min(Int(status.st_size), Int(status.st_blocks) * LMDBEnvironment.blockBytes)
  }

  /// Grows the file to `wanted` bytes, or as far as possible. Returns false if the disk was too full for that; a file
  /// system that cannot allocate in advance does not count as full.
  package func grow(to wanted: Int) -> Bool {
    var held = bytes
    guard held < wanted else { return true }
    let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { return !Self.isDiskFull(errno) }
    defer { close(descriptor) }
    // A copy of the directory may have made the file sparse, so allocation starts at its beginning.
    var offset = 0
    while offset < wanted {
      let end = min(offset + Self.stepBytes, wanted)
      var code = martlet_reserve_space(descriptor, Int64(offset), Int64(end - offset))
      if code == 0, end > held, ftruncate(descriptor, end) != 0 { code = errno }
      if code == 0 { held = max(held, end) }
      guard code == 0 || end <= held else {
        // Releases what the failed step allocated in part.
        _ = ftruncate(descriptor, held)
        return !Self.isDiskFull(code)
      }
      offset = end
    }
    return true
  }

  /// Returns up to `count` bytes to the file system. Returns false if the file held nothing.
  func release(_ count: Int) -> Bool {
    let held = bytes
    return held > 0 && truncate(path, max(0, held - count)) == 0
  }

  static func isDiskFull(_ code: Int32) -> Bool { code == ENOSPC || code == EDQUOT }
}
