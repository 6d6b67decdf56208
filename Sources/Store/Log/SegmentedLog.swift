package import MartletBase
import MartletCrypto
import MartletFiles
import Synchronization

/// The durable log of one member: its entries, hard state and snapshot marks.
///
/// FORMAT.md describes the files. A batch that was passed to `append` is durable once a later `sync()` has
/// returned, and not before. After a crash, the log contains everything that was synced, and after that
/// possibly some of the later batches in their order, each of them whole.
///
/// Only one thread at a time may use the log, the one that writes. Other threads may use `preparer` and
/// `scrubber`.
///
/// After a failed write or sync, every call throws the same error until `reopen()` succeeds. Nothing that was
/// appended since the last successful `sync()` may be acknowledged then.
package final class SegmentedLog<Files: FileSystem>: @unchecked Sendable {
  /// The state that changes with each frame, kept so that the log can go back to the last durable state.
  struct Position {
    /// The offset of the next frame.
    var offset: Int
    /// The checksum of the last frame.
    var checksum: UInt32
    /// The last entry, or the snapshot mark if it is later.
    var last: LogRemains.Position
    var hardState: HardState?
    var snapshot: SnapshotMark?
  }

  /// A segment that takes no more frames.
  struct Sealed {
    var sequence: UInt64
    var byteCount: Int
    /// The highest index of an entry in it, including entries that were replaced.
    var maxIndex: LogIndex
  }

  let files: Files
  let directory: String
  let configuration: LogConfiguration
  let lock: FileHandle<Files>
  package let metadata: LogMetadata
  /// Prepares segments ahead. Call its `prepare()` on another thread when `needsPreparation`.
  package let preparer: SegmentPreparer<Files>
  package let scrubber: LogScrubber<Files>
  private let witness: WitnessFile<Files>
  private let key: SecretKey?

  var segment: Segment<Files>
  private var codec: FrameCodec
  /// The offset at which the frames of the segment before ended; 0 in the first segment.
  var previousEnd: Int
  var position: Position
  var durable: Position
  var maxIndex: LogIndex
  var sealed: [Sealed]
  /// How many batches the owner has appended since the last successful `sync()`.
  private var unsyncedCount = 0
  /// How many of those are durable nevertheless, because a segment is synced before the next one is begun.
  private var durableCount = 0
  /// The error that every call throws until `reopen()` succeeds; nil if there is none.
  package internal(set) var failure: LogError?
  /// Owned for the duration of a call, because the log is opened on one thread and written on another.
  private let confinement = ThreadConfinement()

  /// Continues the log that `recovery` has read, or creates the first segment of a new one.
  init(
    _ recovery: LogRecovery<Files>,
    of owner: LogMetadata,
    lock: FileHandle<Files>,
    spares: [SegmentPreparer<Files>.Spare]
  ) throws(LogError) {
    let files = recovery.files
    let directory = recovery.directory
    let key = recovery.key
    let segments = recovery.segments
    let end = recovery.end
    let configuration = recovery.configuration
    let current = end.map { segments[$0.segment] }
    let preparer = SegmentPreparer(
      files,
      directory,
      configuration,
      key: key,
      nextSequence: (current?.sequence ?? 0) + 1,
      ready: end.flatMap { segments.dropFirst($0.segment + 1).first },
      spares: spares
    )
    if current == nil { try preparer.prepare(bytes: configuration.firstSegmentBytes) }
    let segment = if let current { current } else { try preparer.take(bytes: 0) }
    codec = try FrameCodec(segment, key: key)
    let extents = zip(segments, end?.earlierEnds ?? []).map {
      SyncedExtent(sequence: $0.sequence, salt: $0.salt, end: $1)
    }
    let position = Position(
      offset: end?.end.offset ?? SegmentHeader.byteCount,
      checksum: end?.end.checksum ?? 0,
      last: recovery.fold.last,
      hardState: recovery.fold.hardState,
      snapshot: recovery.fold.snapshot
    )
    self.files = files
    self.directory = directory
    self.configuration = configuration
    self.lock = lock
    self.key = key
    self.preparer = preparer
    self.segment = segment
    self.position = position
    metadata = owner
    scrubber = LogScrubber(
      files,
      directory,
      blockBytes: configuration.readBlockBytes,
      extents: extents
    )
    witness = WitnessFile(directory, files)
    previousEnd = end?.earlierEnds.last ?? 0
    durable = position
    maxIndex = recovery.maxIndexes.last ?? .zero
    sealed = recovery.sealed
  }

  /// The index of the last entry appended, synced or not, or that of the snapshot mark if it is later.
  package var lastIndex: LogIndex { position.last.index }

  /// Whether something was appended since the last sync.
  package var isDirty: Bool { position.offset != durable.offset }

  /// Whether `preparer.prepare()` should be called soon: half of the segment in use is full and
  /// the next is not there.
  package var needsPreparation: Bool {
    position.offset > segment.byteCount / 2 && !preparer.isReady
  }

  /// How many segment files the log has, without the one being prepared.
  package var segmentCount: Int { sealed.count + 1 }

  /// Writes a batch at the end of the log. It becomes durable only with `sync()`. An empty batch has no
  /// effect. Only the batch's header is changed, so the batch may be used again.
  ///
  /// The first entry must either follow on the last one or replace an entry, which removes all entries after
  /// that. Throws `diskFull` if a new segment is needed and there is no space for it.
  @_specialize(where Files == PosixFileSystem)
  package func append(_ batch: LogBatch) throws(LogError) {
    confinement.assertOwner()
    defer { confinement.handOver() }
    try appendFrame(batch)
    unsyncedCount += 1
  }

  private func appendFrame(_ batch: LogBatch) throws(LogError) {
    if let failure { throw failure }
    guard !batch.isEmpty else { return }
    let before = batch.leadingIndex == nil ? batch.snapshot?.index ?? .zero : .zero
    precondition(
      batch.entryCount == 0 || batch.firstIndex <= max(lastIndex, before) + 1,
      "entry \(batch.firstIndex) after \(lastIndex)"
    )
    if let mark = batch.snapshot, mark.replacesLog {
      precondition(mark.index > position.snapshot?.index ?? .zero, "mark \(mark.index)")
    }
    do throws(LogError) {
      let bytes = codec.frameBytes(batch)
      let room: Int = segment.byteCount - position.offset - bytes
      preparer.roomBytes.store(room, ordering: .relaxed)
      if room < 0 { try beginNextSegment(roomFor: bytes) }
      try write(batch)
    } catch {
      failure = error
      throw error
    }
  }

  /// Makes everything appended durable with one fdatasync, or with none if nothing was appended.
  @_specialize(where Files == PosixFileSystem)
  package func sync() throws(LogError) {
    confinement.assertOwner()
    defer { confinement.handOver() }
    try syncFrames()
    unsyncedCount = 0
    durableCount = 0
  }

  private func syncFrames() throws(LogError) {
    if let failure { throw failure }
    guard isDirty else { return }
    do throws(LogError) {
      try LogError.wrapping(files.syncData(segment.handle.file))
      durable = position
      durableCount = unsyncedCount
      scrubber.noteSynced(
        .init(sequence: segment.sequence, salt: segment.salt, end: durable.offset)
      )
      try witness.record(durableWitness)
    } catch {
      failure = error
      throw error
    }
  }

  private var durableWitness: Witness {
    Witness(
      metadata: metadata,
      sequence: segment.sequence,
      salt: segment.salt,
      offset: durable.offset,
      term: durable.hardState?.term ?? .zero,
      vote: durable.hardState?.vote ?? MemberID.none,
      last: durable.last
    )
  }

  /// Records durably that the log ends with its last sync, so that damage to its end is recognized even after the
  /// machine has restarted. Without it, or if it fails, the next opening is like one after a crash. The files stay open
  /// until the last reference is gone.
  package func noteShutdown() {
    confinement.assertOwner()
    defer { confinement.handOver() }
    // A witness must not name a segment that has no synced frame.
    guard failure == nil, durable.offset > SegmentHeader.byteCount else { return }
    var last = durableWitness
    last.isClosed = true
    try? witness.record(last)
  }

  /// Appends a snapshot mark: the state through `index`, whose entry has the term `term`, is durable outside
  /// the log together with `confState` (an encoded raftpb.ConfState). The mark takes effect with the next
  /// `sync()`.
  ///
  /// With `replacesLog`, for a snapshot that came from a leader, the entries after the mark are dropped;
  /// otherwise they stay. A mark that is not later than the last one has no effect, and must not replace the
  /// log.
  package func recordSnapshot(
    index: LogIndex,
    term: Term,
    confState: SharedBytes,
    replacesLog: Bool = false
  ) throws(LogError) {
    let batch = LogBatch(capacity: 512)
    batch.append(
      snapshot: SnapshotMark(
        index: index,
        term: term,
        confState: confState,
        replacesLog: replacesLog
      )
    )
    try append(batch)
  }

  /// Frees the segments whose entries all have indexes up to both `index` and the last durable mark, because
  /// a restart needs none of them. Their files are kept for later segments, or removed. What the file system
  /// refuses to free is tried again at the next call. Returns how many segments were freed.
  @discardableResult
  package func release(through index: LogIndex) -> Int {
    confinement.assertOwner()
    defer { confinement.handOver() }
    let covered = min(index, durable.snapshot?.index ?? .zero)
    // The state frame of the current segment must be durable before that of its predecessor may go.
    let isBegun = durable.offset > SegmentHeader.byteCount
    let candidates = sealed.count - (isBegun ? 0 : 1)
    var count = 0
    while count < candidates, sealed[count].maxIndex <= covered {
      scrubber.noteReleased(sealed[count].sequence)
      do throws(FileError) {
        try preparer.recycle(sealed[count].sequence, bytes: sealed[count].byteCount)
      } catch {
        break
      }
      count += 1
    }
    sealed.removeFirst(count)
    return count
  }

  /// Makes the log usable again after an error.
  ///
  /// Returns how many of the batches appended since the last successful `sync()`, including marks, are
  /// durable: the first ones, up to the last change to another segment. The others are not in the log; the
  /// owner must append them again in their order, or abandon them. A durable batch must not be appended
  /// again: it would remove the entries that follow its own, and leave a hard state that refers to them.
  /// Throws if the disk still fails, and may then be called again.
  package func reopen() throws(LogError) -> Int {
    confinement.assertOwner()
    defer { confinement.handOver() }
    let before = failure ?? .notFound(directory: directory)
    position = durable
    unsyncedCount = durableCount
    failure = nil
    do throws(LogError) {
      // This finds out now whether the disk is full, and not with the next batch.
      try preparer.prepare()
      try appendState()
      let count = durableCount
      try sync()
      return count
    } catch {
      failure = failure ?? before
      throw error
    }
  }

  /// Writes a state frame. It distinguishes the frames that follow from stale ones, and it repeats everything
  /// from the frames before it except their entries.
  func appendState() throws(LogError) {
    try appendFrame(stateBatch())
  }

  private func stateBatch() -> LogBatch {
    LogBatch(state: metadata, position.hardState, position.snapshot, nonce: files.salt())
  }

  /// Seals the segment and continues in the next one, which begins with a state frame.
  private func beginNextSegment(roomFor bytes: Int) throws(LogError) {
    // The next segment's first header says that this one is durable to its end.
    try syncFrames()
    let state = stateBatch()
    let start = SegmentHeader.byteCount
    let wanted = start + FrameHeader.aligned(codec.frameBytes(state)) + FrameHeader.aligned(bytes)
    let next = try preparer.take(bytes: wanted)
    codec = try FrameCodec(next, key: key)
    sealed.append(
      Sealed(sequence: segment.sequence, byteCount: segment.byteCount, maxIndex: maxIndex)
    )
    segment = next
    previousEnd = position.offset
    maxIndex = .zero
    position.offset = start
    durable = position
    try write(state)
  }

  private func write(_ batch: LogBatch) throws(LogError) {
    let isFirst = position.offset == SegmentHeader.byteCount
    let frame = codec.encode(
      batch,
      durableOffset: isFirst ? previousEnd : durable.offset,
      previous: position.checksum,
      offset: position.offset
    )
    try LogError.wrapping(files.write(segment.handle.file, frame.bytes, at: position.offset))
    position.offset = FrameHeader.aligned(position.offset + frame.bytes.count)
    position.checksum = frame.checksum
    if let hardState = batch.hardState { position.hardState = hardState }
    if let end = batch.end { position.last = end }
    if let mark = batch.snapshot, mark.index > position.snapshot?.index ?? .zero {
      position.snapshot = mark
    }
    if let mark = position.snapshot, mark.index >= lastIndex { position.last = mark.position }
    maxIndex = max(maxIndex, batch.maxIndex)
  }
}
