import Glibc
import MartletLog
import MartletMemberFiles
import MartletStorage

/// Disk space for one more segment of the log.
///
/// A log can run on a full disk once it has two segments of the full size, which it uses in turn. The reserve provides
/// the second. The first segment of a new log is smaller, so a log that is still in it gets only one from the reserve.
struct SegmentReserve: Sendable {
  private let directory: String
  private let file: ReserveFile

  private static let bytes: Int = LogConfiguration().segmentBytesMax
  /// The pause between two steps of filling a segment.
  private static let pauseMicroseconds: UInt32 = 5000

  /// Takes the space if the log depends on it. Must precede the store's reservation, which takes all of a full disk.
  init(_ directory: DataDirectory) {
    self.directory = directory.logPath
    file = ReserveFile(at: directory.logPath + "/" + SegmentNames.reserve)
    if fullSegmentCount < 2 { _ = file.grow(to: Self.bytes) }
  }

  /// Prepares the next segment, in the reserved space if there is no other. Restores the reserve when the disk has space
  /// to spare: on a full disk, that would take what the store has released from its own reserve.
  func prepareSegment(with segments: SegmentPreparer<PosixFileSystem>) throws(LogError) {
    do throws(LogError) {
      try segments.prepare { usleep(Self.pauseMicroseconds) }
    } catch {
      guard error.isDiskFull, file.bytes > 0 else { throw error }
      return try segments.prepareInReserve()
    }
    if DiskSpace(at: directory)?.freeBytes ?? 0 >= 4 * Self.bytes { _ = file.grow(to: Self.bytes) }
  }

  private var fullSegmentCount: Int {
    let names = (try? PosixFileSystem().list(directory)) ?? []
    return names.count { name in
      var status = stat()
      return SegmentNames.isOwn(name) && stat(directory + "/" + name, &status) == 0
        && status.st_size >= Self.bytes
    }
  }
}
