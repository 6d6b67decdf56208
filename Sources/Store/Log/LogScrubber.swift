import MartletBase
import Synchronization

/// The synced part of a segment.
struct SyncedExtent: Sendable {
  var sequence: UInt64
  var salt: UInt64
  var end: Int
}

/// Verifies the segments of a log while it is in use. Any thread that may block can call `scrub`.
package final class LogScrubber<Files: FileSystem>: Sendable {
  private let files: Files
  private let directory: String
  private let blockBytes: Int
  /// The segments that a restart would read, oldest first. The log's writer keeps them up to date.
  private let extents: Mutex<[SyncedExtent]>

  init(_ files: Files, _ directory: String, blockBytes: Int, extents: [SyncedExtent]) {
    self.files = files
    self.directory = directory
    self.blockBytes = blockBytes
    self.extents = Mutex(extents)
  }

  func noteSynced(_ extent: SyncedExtent) {
    extents.withLock { extents in
      if extents.last?.sequence == extent.sequence { extents.removeLast() }
      extents.append(extent)
    }
  }

  /// Must be called before the segment's file is renamed or removed.
  func noteReleased(_ sequence: UInt64) {
    extents.withLock { $0.removeAll { $0.sequence <= sequence } }
  }

  /// Reads everything that was synced before the call, from the disk instead of the page cache where the file system
  /// allows it, and returns the number of bytes. It verifies checksums, which needs no key.
  ///
  /// `pace` is called after each part with its size. It may sleep, and returns false to end the scrub with `cancelled`.
  /// Throws an error that `isDamage` if a restart would.
  package func scrub(pace: (_ bytes: Int) -> Bool) throws(LogError) -> Int {
    var total = 0
    for extent in extents.withLock({ $0 }) {
      do throws(LogError) {
        try verify(extent, pace)
        total += extent.end
      } catch {
        // The file of a segment that was released meanwhile is gone or overwritten.
        let isInUse = extents.withLock { $0.contains { $0.sequence == extent.sequence } }
        if error == .cancelled || isInUse { throw error }
      }
    }
    return total
  }

  private func verify(_ extent: SyncedExtent, _ pace: (Int) -> Bool) throws(LogError) {
    let name = SegmentNames.name(extent.sequence)
    guard try SegmentedLog<Files>.list(directory, files).contains(name) else {
      throw .damaged(file: directory + "/" + name, offset: 0, .missingSegment)
    }
    var segment = try Segment(opening: directory, extent.sequence, files, .readFromDisk)
    guard segment.salt == extent.salt else {
      throw .damaged(file: segment.path, offset: 0, .segmentHeader)
    }
    segment.byteCount = min(segment.byteCount, extent.end)
    var paced = 0
    let end = try segment.readFrames(previous: nil, blockBytes: blockBytes) {
      (_, _, offset, _) throws(LogError) in
      guard offset - paced >= blockBytes else { return }
      guard pace(offset - paced) else { throw .cancelled }
      paced = offset
    }
    guard end.offset >= extent.end else {
      throw .damaged(file: segment.path, offset: end.offset, .lostEnd)
    }
    guard pace(extent.end - paced) else { throw .cancelled }
  }
}
