import Logging
import MartletFiles
import MartletReplica
package import MartletStorage
import MartletTelemetry
import MartletThreads

/// Rewrites the store's file in the newest format that the cluster's feature level allows, to encrypt it, to change its page size, or to
/// replace a damaged index. Adds an index to a large store in place.
package struct StoreConverter: Sendable {
  private let base: LMDBStorage
  private let member: LocalMember
  private let storage: TieredStorage

  private static let checkNanoseconds: UInt64 = 200_000_000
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
    await WorkerThread.run(name: "martlet-convert", closing: wakeUps) {
      var pause = Self.pauseNanoseconds.lowerBound
      repeat {
        let level = member.status.featureLevel
        base.requireFormat(of: level)
        let needsIndex = level >= .safeguards && base.needsIndex
        if base.needsConversion || needsIndex {
          let work = base.needsConversion ? convert : addIndex
          guard !work({ wakeUps.hasClosed }) else { continue }
          guard wakeUps.sleep(nanoseconds: pause) else { return }
          pause = min(2 * pause, Self.pauseNanoseconds.upperBound)
        } else if level >= .provenance {
          // A snapshot that was begun before the level rose may still bring a file of an earlier format.
          guard wakeUps.sleep(nanoseconds: Self.idleNanoseconds) else { return }
        }
      } while wakeUps.sleep(nanoseconds: Self.checkNanoseconds)
    }
  }

  /// Returns whether it succeeded.
  private func convert(isCancelled: () -> Bool) -> Bool {
    let (start, before) = (MonotonicTime.now, base.bytesInUse)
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
        "format": .number(base.format.version), "encrypted": "\(base.format.isEncrypted)",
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

extension LMDBStorage {
  /// Makes the next defragmentation write the newest format of a feature level.
  func requireFormat(of level: FeatureLevel) {
    if level >= .checkedRecords { requireChecksums() }
    if level >= .provenance { requireHashedDigests() }
  }
}
