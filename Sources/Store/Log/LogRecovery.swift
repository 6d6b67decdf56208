import MartletBase
import MartletCrypto

/// Reads a log from its first segment to its end, and checks it against its witness. It changes no file.
struct LogRecovery<Files: FileSystem> {
  let directory: String
  let files: Files
  let configuration: LogConfiguration
  let key: SecretKey?
  /// Nil if there is none, or it is that of another member's log.
  var witness: FoundWitness?
  private(set) var segments: [Segment<Files>] = []
  /// After an error, the state before the damage.
  private(set) var fold = RecoveryFold()
  /// Nil if there are no segments.
  private(set) var end: WalkEnd?
  /// The highest index of an entry in each segment up to the end.
  private(set) var maxIndexes: [LogIndex] = []

  init(_ directory: String, _ files: Files, _ configuration: LogConfiguration, key: SecretKey?) {
    self.directory = directory
    self.files = files
    self.configuration = configuration
    self.key = key
    witness = WitnessFile(directory, files).read()
  }

  /// What was read, without the entries.
  func result(of owner: LogMetadata, droppedTail: DroppedTail?) -> RecoveredLog {
    RecoveredLog(
      metadata: owner,
      hardState: fold.hardState,
      snapshot: fold.snapshot,
      entries: [],
      lastIndex: fold.lastIndex,
      isNew: fold.metadata == nil,
      droppedTail: droppedTail
    )
  }

  /// The segments before the one in which writing continues.
  var sealed: [SegmentedLog<Files>.Sealed] {
    zip(segments, maxIndexes).dropLast().map {
      SegmentedLog<Files>.Sealed(sequence: $0.sequence, byteCount: $0.byteCount, maxIndex: $1)
    }
  }

  /// Opens the segments among `names` and reads them. Throws `foreign` if the log is not that of `wanted`.
  mutating func read(
    _ names: [String],
    _ mode: FileMode,
    wanted: LogMetadata?,
    _ visit: (RecoveryEvent) -> Void
  ) throws(LogError) {
    segments = try SegmentedLog<Files>.openSegments(names, directory, files, mode)
    try walk(visit)
    if let found = fold.metadata, let wanted, found != wanted {
      throw .foreign(found: found, wanted: wanted)
    }
    if let owner = fold.metadata ?? wanted, witness?.record.metadata != owner { witness = nil }
    guard let witness, witness.isLowerBound else { return }
    try witness.record.check(segments, end: end, in: directory)
    // Without any later entry, the loss of the first segments leaves no gap.
    let highest = max(maxIndexes.max() ?? .zero, fold.lastIndex)
    if let first = segments.first, highest < witness.record.last.index {
      throw .damaged(file: first.path, offset: SegmentHeader.byteCount, .missingEntries)
    }
  }

  /// Whether the witness records the last sync that was reported, and none of the segments among `names` contradicts it.
  func isWitnessExact(_ names: [String]) -> Bool {
    guard let witness, witness.isExact else { return false }
    return !names.compactMap { SegmentNames.sequence(of: $0) }.contains { sequence in
      guard let segment = try? Segment(opening: directory, sequence, files, .read) else {
        return false
      }
      let blockBytes = configuration.readBlockBytes
      return (try? witness.record.isOutdated(by: segment, blockBytes: blockBytes)) ?? true
    }
  }

  /// The incomplete frames after the end of the log that was read from `names`; nil if there are none.
  func droppedTail(_ names: [String]) -> DroppedTail? {
    guard let first = end?.torn.first else { return nil }
    return DroppedTail(
      file: segments[first.segment].path,
      offset: first.offset,
      lastIndex: fold.lastIndex,
      mayHaveBeenAcknowledged: !isWitnessExact(names)
    )
  }

  private mutating func walk(_ visit: (RecoveryEvent) -> Void) throws(LogError) {
    let segments = segments
    guard let first = segments.first else { return }
    var fold = self.fold
    defer { self.fold = fold }
    var maxIndexes = [LogIndex](repeating: .zero, count: segments.count)
    let end = try SegmentWalk.walk(segments, key: key, blockBytes: configuration.readBlockBytes) {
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
    self.end = end
    self.maxIndexes = Array(maxIndexes[...end.segment])
  }
}
