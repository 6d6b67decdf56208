import MartletFiles

/// One sync of a log's segment, from `SegmentedLog.beginSync` to `finishSync`. Any thread may run it.
package struct LogSync<Files: FileSystem>: Sendable {
  package let id: UInt64
  let handle: FileHandle<Files>

  /// The open file description to sync. No other sync in flight uses it.
  package var file: Files.File { handle.file }

  /// Waits for the disk. Returns the error for `finishSync`, or nil after a success.
  package func run() -> LogError? {
    do throws(FileError) {
      try handle.files.syncData(handle.file)
      return nil
    } catch {
      return LogError(error)
    }
  }
}

/// The syncs of the current segment that have begun and have not taken effect, oldest first.
///
/// Linux reports a writeback error once per open file description. If two concurrent syncs shared one, the later sync
/// could consume the error, and the earlier one would succeed although its data is lost. Each therefore has its own.
struct SyncsInFlight<Files: FileSystem> {
  struct Item {
    let sync: LogSync<Files>
    /// The end of the log when the sync began. The sync proves nothing about later frames.
    let position: SegmentedLog<Files>.Position
    /// The number of batches before `position` that have not been reported as durable.
    var batchCount: Int
    var hasReturned = false
  }

  private var items: [Item] = []
  private var lastID: UInt64 = 0
  /// Further descriptions of the segment's file, opened on demand.
  private var extraHandles: [FileHandle<Files>] = []

  var count: Int { items.count }
  var isEmpty: Bool { items.isEmpty }

  /// A description of `segment` that no sync uses; nil if another one cannot be opened.
  mutating func idleHandle(of segment: Segment<Files>) -> FileHandle<Files>? {
    let (own, files) = (segment.handle, segment.handle.files)
    if isIdle(own) { return own }
    if let handle = extraHandles.first(where: isIdle) { return handle }
    guard let handle = try? FileHandle(files, own.path, .readWrite),
      files.identity(handle.file) == files.identity(own.file)
    else { return nil }
    extraHandles.append(handle)
    return handle
  }

  private func isIdle(_ handle: FileHandle<Files>) -> Bool {
    !items.contains { $0.sync.handle === handle }
  }

  mutating func closeExtraHandles() {
    precondition(isEmpty, "\(count) syncs are in flight")
    extraHandles.removeAll()
  }

  mutating func begin(
    on handle: FileHandle<Files>,
    at position: SegmentedLog<Files>.Position,
    batchCount: Int
  ) -> LogSync<Files> {
    lastID += 1
    let sync = LogSync(id: lastID, handle: handle)
    items.append(Item(sync: sync, position: position, batchCount: batchCount))
    return sync
  }

  /// Notes that a sync has returned. Removes the syncs that no longer wait for an earlier one, and returns the last of them.
  mutating func finish(_ id: UInt64) -> Item? {
    guard let place = items.firstIndex(where: { $0.sync.id == id }) else {
      preconditionFailure("sync \(id) is not in flight")
    }
    items[place].hasReturned = true
    var last: Item?
    while items.first?.hasReturned == true { last = items.removeFirst() }
    for place in items.indices { items[place].batchCount -= last?.batchCount ?? 0 }
    return last
  }
}
