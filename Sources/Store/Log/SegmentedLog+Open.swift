import MartletBase
import MartletFiles

extension SegmentedLog {
  /// Opens the log in `directory` and reads it, with all entries in one array.
  ///
  /// With `metadata`, a missing log is created, and an existing one must belong to that member (otherwise
  /// `foreign` is thrown). Without it, the log must exist (otherwise `notFound` is thrown). Throws `locked`
  /// if the log is in use, and `damaged` if bytes that were once durable read back wrong; the log's segments
  /// are not changed then. A torn end is cut off. Everything that is returned is durable.
  package static func open(
    directory: String,
    files: Files,
    configuration: LogConfiguration = LogConfiguration(),
    metadata: LogMetadata?
  ) throws(LogError) -> (log: SegmentedLog<Files>, recovered: RecoveredLog) {
    var collector = EntryCollector()
    var (log, recovered) = try open(
      directory: directory,
      files: files,
      configuration: configuration,
      metadata: metadata
    ) { collector.apply($0) }
    recovered.entries = collector.result()
    return (log, recovered)
  }

  /// The same, but the entries are streamed to `visit`, so that only one block of them is in memory at a
  /// time.
  package static func open(
    directory: String,
    files: Files,
    configuration: LogConfiguration = LogConfiguration(),
    metadata: LogMetadata?,
    visit: (RecoveryEvent) -> Void
  ) throws(LogError) -> (log: SegmentedLog<Files>, recovered: RecoveredLog) {
    if metadata != nil {
      try LogError.wrapping(files.createDirectory(directory))
    }
    var names = try list(directory, files)
    if metadata == nil, !names.contains(where: { SegmentNames.sequence(of: $0) != nil }) {
      throw .notFound(directory: directory)
    }
    let lock = try FileHandle(locking: directory + "/" + SegmentNames.lock, files)
    try LogError.wrapping(files.syncDirectory(directory))
    names = try list(directory, files)

    let segments = try openSegments(names, directory, files, .readWrite)
    var recovery = LogRecovery(segments, configuration)
    try recovery.read(visit)
    let isNew = recovery.fold.metadata == nil
    if let found = recovery.fold.metadata, let metadata, found != metadata {
      throw .foreign(found: found, wanted: metadata)
    }
    guard let owner = recovery.fold.metadata ?? metadata else {
      throw .notFound(directory: directory)
    }
    let spares = tidy(names, segments, configuration, directory, files)
    let end = recovery.end
    let last = end.map { $0.segment } ?? -1
    let preparer = SegmentPreparer(
      files,
      directory,
      configuration,
      nextSequence: segments.isEmpty ? 1 : segments[last].sequence + 1,
      ready: last + 1 < segments.count ? segments[last + 1] : nil,
      spares: spares
    )
    let parts = LogParts(
      files: files,
      directory: directory,
      configuration: configuration,
      lock: lock,
      metadata: owner,
      preparer: preparer,
      segment: try segments.isEmpty
        ? firstSegment(preparer, configuration) : segments[last],
      previousEnd: end?.previousEnd ?? 0,
      position: Position(
        offset: end?.end.offset ?? SegmentHeader.byteCount,
        checksum: end?.end.checksum ?? 0,
        lastIndex: recovery.fold.lastIndex,
        hardState: recovery.fold.hardState,
        snapshot: recovery.fold.snapshot
      ),
      maxIndex: recovery.maxIndexes.last ?? .zero,
      sealed: recovery.sealed
    )
    let log = SegmentedLog(parts)
    if let end { try log.settle(from: end.end.groupOffset) }
    try log.appendState()
    try log.sync()
    return (
      log,
      RecoveredLog(
        metadata: owner,
        hardState: recovery.fold.hardState,
        snapshot: recovery.fold.snapshot,
        entries: [],
        lastIndex: recovery.fold.lastIndex,
        isNew: isNew
      )
    )
  }

  /// Whether there is a log in `directory`.
  package static func exists(directory: String, files: Files) throws(LogError) -> Bool {
    try list(directory, files).contains { SegmentNames.sequence(of: $0) != nil }
  }

  /// Removes the log in `directory`, if there is one, which must not be open. Other files stay.
  package static func remove(directory: String, files: Files) throws(LogError) {
    for name in try list(directory, files) where SegmentNames.isOwn(name) {
      try LogError.wrapping(files.remove(directory + "/" + name))
    }
  }

  static func list(_ directory: String, _ files: Files) throws(LogError) -> [String] {
    try LogError.wrapping(files.list(directory))
  }

  /// Opens the segments that belong to the log: the last one and those that lead up to it without a gap.
  /// Earlier ones were released, but a crash may have preserved some of their names.
  static func openSegments(
    _ names: [String],
    _ directory: String,
    _ files: Files,
    _ mode: FileMode
  ) throws(LogError) -> [Segment<Files>] {
    var run: [UInt64] = []
    for sequence in names.compactMap({ SegmentNames.sequence(of: $0) }) {
      if let last = run.last, last + 1 != sequence { run.removeAll() }
      run.append(sequence)
    }
    var segments: [Segment<Files>] = []
    for sequence in run {
      segments.append(try Segment(opening: directory, sequence, files, mode))
    }
    return segments
  }

  private static func firstSegment(
    _ preparer: SegmentPreparer<Files>,
    _ configuration: LogConfiguration
  ) throws(LogError) -> Segment<Files> {
    try preparer.prepare(bytes: configuration.firstSegmentBytes)
    return try preparer.take(bytes: 0)
  }

  /// Removes files that a crash left behind. Returns the spare files to keep.
  private static func tidy(
    _ names: [String],
    _ segments: [Segment<Files>],
    _ configuration: LogConfiguration,
    _ directory: String,
    _ files: Files
  ) -> [SegmentPreparer<Files>.Spare] {
    var spares: [SegmentPreparer<Files>.Spare] = []
    for name in names {
      let path = directory + "/" + name
      if SegmentNames.isSpare(name) {
        let bytes = spareBytes(path, files) ?? 0
        if SegmentPreparer<Files>.keeps(bytes, beside: spares, configuration) {
          spares.append(.init(name: name, byteCount: bytes))
          continue
        }
      } else if let sequence = SegmentNames.sequence(of: name) {
        if let first = segments.first, sequence >= first.sequence { continue }
      } else if name != SegmentNames.preparing {
        continue
      }
      // Errors are ignored: a file that stays takes space, and the next opening tries again.
      try? files.remove(path)
    }
    return spares
  }

  private static func spareBytes(_ path: String, _ files: Files) -> Int? {
    guard let file = try? files.open(path, .read) else { return nil }
    defer { files.close(file) }
    return try? files.size(file)
  }

  /// Makes what was read durable. It may be only in the system's cache, and after a failed fsync even in
  /// pages that count as clean, which another fsync would skip. So the frames that are not known to have been
  /// synced are written again first.
  private func settle(from start: Int) throws(LogError) {
    var at = start
    while at < position.offset {
      let block = try segment.handle.block(
        at..<min(at + configuration.readBlockBytes, position.offset)
      )
      guard block.count > 0 else { break }
      try LogError.wrapping(files.write(segment.handle.file, block.bytes, at: at))
      at += block.count
    }
    try LogError.wrapping(files.syncData(segment.handle.file))
  }
}

/// Reads a log from its first segment to its end.
struct LogRecovery<Files: FileSystem> {
  let segments: [Segment<Files>]
  let configuration: LogConfiguration
  private(set) var fold = RecoveryFold()
  /// Nil if there are no segments.
  private(set) var end: WalkEnd?
  /// The highest index of an entry in each segment up to the end.
  private(set) var maxIndexes: [LogIndex] = []

  init(_ segments: [Segment<Files>], _ configuration: LogConfiguration) {
    self.segments = segments
    self.configuration = configuration
  }

  /// The segments before the one in which writing continues.
  var sealed: [SegmentedLog<Files>.Sealed] {
    zip(segments, maxIndexes).dropLast().map {
      SegmentedLog<Files>.Sealed(
        sequence: $0.sequence,
        byteCount: $0.byteCount,
        maxIndex: $1
      )
    }
  }

  mutating func read(_ visit: (RecoveryEvent) -> Void) throws(LogError) {
    guard let first = segments.first else { return }
    var fold = self.fold
    var maxIndexes = [LogIndex](repeating: .zero, count: segments.count)
    let end = try SegmentWalk.walk(segments, blockBytes: configuration.readBlockBytes) {
      (record, place) throws(LogError) in
      if case .entry(let entry) = record {
        maxIndexes[place.segment] = max(maxIndexes[place.segment], entry.index)
      }
      do throws(LogDamage) {
        try fold.apply(record, visit)
      } catch {
        throw .damaged(file: segments[place.segment].path, offset: place.offset, error)
      }
    }
    let isUnwritten = end.segment == 0 && end.end.offset == SegmentHeader.byteCount
    if isUnwritten, first.sequence != 1 {
      throw .damaged(file: first.path, offset: end.end.offset, .frame)
    }
    if !isUnwritten, fold.metadata == nil {
      throw .damaged(file: first.path, offset: SegmentHeader.byteCount, .metadata)
    }
    guard fold.isGapless else {
      throw .damaged(file: first.path, offset: SegmentHeader.byteCount, .missingEntries)
    }
    self.fold = fold
    self.end = end
    self.maxIndexes = Array(maxIndexes[...end.segment])
  }
}
