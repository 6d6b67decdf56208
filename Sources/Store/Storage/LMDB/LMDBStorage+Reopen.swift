import CMartletGuardedLMDB
import Glibc
import Synchronization

// Opening the file again in a new environment, for a larger map or after an error.
extension LMDBStorage {
  /// The least size, in bytes, that a map of `bytes` grows to when it is too small. It grows to twice its
  /// size unless the address space is limited.
  private static func leastGrowth(of bytes: Int) -> Int { bytes + bytes / 4 }

  func openEnvironment(
    mapBytes: Int,
    mapBytesMin: Int = 0
  ) throws(StorageError) -> LMDBEnvironment {
    try LMDBEnvironment(
      path: path,
      environmentOptions(mapBytes: mapBytes),
      mapBytesMin: mapBytesMin
    )
  }

  /// Remaps the file with a larger map. When it throws, a map of the old size is in use. If even
  /// that one cannot be opened, reads fail until a later commit opens the file.
  func growMap(_ writing: inout Writing) throws(StorageError) {
    guard let old = try leaving(&writing) else { return }
    let wanted = old.mapBytes * 2
    let least = Self.leastGrowth(of: old.mapBytes)
    if AddressSpace.hasRoom(forMap: least) {
      takeOver(try openEnvironment(mapBytes: wanted, mapBytesMin: least), &writing)
    } else if AddressSpace.hasRoom(forMap: least, afterReturning: old.mapBytes) {
      // There is no address space for both maps, so readers wait until the old one is gone.
      try closeAndOpen(&writing, mapBytes: wanted, mapBytesMin: least)
    } else {
      throw .io(
        during: "mapping \(least) bytes of \(path)",
        code: ENOMEM,
        reason: "the address space limit (ulimit -v) is too low"
      )
    }
  }

  /// Reopens the file after an error from which an environment does not recover. When it throws,
  /// the old environment stays, although it cannot be read, and the next commit tries again.
  func replaceBroken(_ writing: inout Writing) throws(StorageError) {
    guard let old = try leaving(&writing) else { return }
    takeOver(try openEnvironment(mapBytes: old.mapBytes), &writing)
  }

  /// The environment that is to be replaced. Without `syncsCommits` it is synced first, to learn
  /// whether all of its writes reached the disk: a failed write may not be reported after the file
  /// is reopened.
  private func leaving(_ writing: inout Writing) throws(StorageError) -> LMDBEnvironment? {
    guard let old = writing.environment else { return nil }
    if !options.syncsCommits { try note(options.disk.sync(old.descriptor), &writing) }
    return old
  }

  /// Gives readers a new environment of the same file at once, and waits until the last of them has left the
  /// old one. An environment knows only its own readers, so commits in the new one would overwrite pages that
  /// readers of the old one use.
  private func takeOver(_ new: LMDBEnvironment, _ writing: inout Writing) {
    show(.open(new))
    let old = writing.environment
    writing.environment = new
    retireReaders()
    cancelExports()
    while let old, old.uses.load(ordering: .acquiring) != 0 { usleep(100) }
  }

  private func closeAndOpen(
    _ writing: inout Writing,
    mapBytes: Int,
    mapBytesMin: Int
  ) throws(StorageError) {
    guard let old = writing.environment else { return }
    empty(old)
    writing.environment = nil
    old.close()
    do throws(StorageError) {
      try open(&writing, mapBytes: mapBytes, mapBytesMin: mapBytesMin)
    } catch {
      try open(&writing, mapBytes: old.mapBytes, mapBytesMin: old.mapBytes)
      throw error
    }
  }

  /// Keeps new readers out until the last one has left. A current reader may be waiting for a lock that is
  /// held by a thread that wants to read, so after a while all are let in again. Each further attempt lasts
  /// twice as long.
  private func empty(_ environment: LMDBEnvironment) {
    var checks = Self.initialChecks
    while true {
      show(.reopening)
      retireReaders()
      cancelExports()
      for _ in 0..<checks {
        if environment.uses.load(ordering: .acquiring) == 0 { return }
        usleep(100)
      }
      show(.open(environment))
      for _ in 0..<checks / 4 { usleep(100) }
      checks *= 2
    }
  }

  /// How often the first attempt of `empty` checks whether all readers have left: every 100 µs for 50 ms.
  private static let initialChecks = 500

  /// Sets what new read transactions use.
  func show(_ new: Current) {
    current.withLock { current in
      current = new
      generation.add(1, ordering: .releasing)
    }
  }

  /// Opens the file when it is closed. Readers get the error if that fails.
  func open(
    _ writing: inout Writing,
    mapBytes: Int,
    mapBytesMin: Int = 0
  ) throws(StorageError) {
    do throws(StorageError) {
      let environment = try openEnvironment(mapBytes: mapBytes, mapBytesMin: mapBytesMin)
      writing.environment = environment
      current.withLock { $0 = .open(environment) }
    } catch {
      current.withLock { $0 = .failed(error) }
      throw error
    }
  }
}
