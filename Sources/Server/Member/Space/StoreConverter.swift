import Logging
import MartletFiles
import MartletMemberFiles
package import MartletStorage
import MartletTelemetry
import MartletThreads

/// Rewrites the store's file while the member runs, to encrypt it or to replace a damaged index. Adds an index to a large store in
/// place if the commit that was to add it has failed.
package struct StoreConverter: Sendable {
  private let base: LMDBStorage
  private let member: LocalMember
  private let storage: TieredStorage

  private static let idleNanoseconds: UInt64 = 10_000_000_000
  /// The pause after a failure grows from the first to the second.
  private static let pauseNanoseconds: ClosedRange<UInt64> = 2_000_000_000...600_000_000_000
  /// The most that must stay free on the disk beside the copy, and what must be free for a step of indexing.
  private static let spareBytesMax = 64 << 20

  package init(_ base: LMDBStorage, below storage: TieredStorage, of member: LocalMember) {
    self.base = base
    self.member = member
    self.storage = storage
  }

  /// Runs until the task is cancelled, which also cancels a conversion in progress.
  package func run() async {
    let wakeUps = Mailbox<Void>()
    await BlockingWork.runJob(name: "martlet-convert", closing: wakeUps) {
      var retryPause: UInt64 = Self.pauseNanoseconds.lowerBound
      var pause: UInt64
      repeat {
        pause = Self.idleNanoseconds
        guard base.needsConversion || base.needsIndex else { continue }
        let work = base.needsConversion ? convert : addIndex
        guard !work({ wakeUps.hasClosed }) else { continue }
        pause = retryPause
        retryPause = min(2 * retryPause, Self.pauseNanoseconds.upperBound)
      } while wakeUps.sleep(nanoseconds: pause)
    }
  }

  /// Returns whether it succeeded.
  private func convert(isCancelled: () -> Bool) -> Bool {
    let start = MonotonicTime.now
    let before = base.bytesInUse
    if base.hasDamagedIndex {
      member.logger.warning("the store's index is damaged; rebuilding it from the data")
    }
    guard hasRoom(for: before + min(before, Self.spareBytesMax)) else { return false }
    member.logger.info("converting the store", metadata: ["size-bytes": .number(before)])
    do throws(StorageError) {
      try storage.defragment(isCancelled: isCancelled)
    } catch {
      report(error)
      return false
    }
    member.logger.info(
      "converted the store",
      metadata: [
        "format": .number(LMDBStorage.formatVersion), "encrypted": "\(base.isEncrypted)",
        "size-bytes": .number(base.bytesInUse), "took": .took(since: start),
      ]
    )
    return true
  }

  /// Returns whether it succeeded. Each step is durable, so a later call continues where this one has ended.
  private func addIndex(isCancelled: () -> Bool) -> Bool {
    let start = MonotonicTime.now
    let activity = base.activities.begin(.indexing, total: base.plainBytes)
    defer { activity.end() }
    while base.needsIndex {
      guard !isCancelled(), hasRoom(for: Self.spareBytesMax) else { return false }
      do throws(StorageError) {
        activity.advance(by: try base.extendIndex())
      } catch {
        report(error)
        return false
      }
    }
    member.logger.info(
      "indexed the store",
      metadata: ["index-bytes": .number(base.indexBytes), "took": .took(since: start)]
    )
    return true
  }

  private func hasRoom(for neededBytes: Int) -> Bool {
    let freeBytes = DiskSpace(at: Files.parent(of: base.path))?.freeBytes ?? .max
    guard freeBytes < neededBytes else { return true }
    member.logger.warning(
      "not enough disk space to convert the store; retrying",
      metadata: ["needed-bytes": .number(neededBytes), "free-bytes": .number(freeBytes)]
    )
    return false
  }

  private func report(_ error: StorageError) {
    guard error != .cancelled else { return }
    member.logger.warning("failed to convert the store; retrying", metadata: ["cause": "\(error)"])
  }
}
