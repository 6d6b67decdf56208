import MartletBase
import MartletCrypto
import MartletFiles
import Synchronization

/// Prepares the next segment's file ahead of its use, so that an append that moves on to it need not create a
/// file. Any thread that may block for a while may call `prepare()`.
///
/// Every block of a prepared file has been written once. With such blocks, an fdatasync takes about two
/// thirds of the time that it takes with blocks that are only reserved, whose metadata it has to change.
/// Besides, if a write into a reserved block fails, ext4 loses what is written there again. Released segments
/// are such files already, so zeros are written only while the log grows.
package final class SegmentPreparer<Files: FileSystem>: Sendable {
  private struct Slot: Sendable {
    /// The sequence that the next prepared segment gets.
    var sequence: UInt64
    var ready: Segment<Files>?
  }

  /// A released segment file that is kept for reuse.
  struct Spare: Sendable {
    var name: String
    var byteCount: Int
  }

  private let files: Files
  private let directory: String
  private let configuration: LogConfiguration
  private let keyFingerprint: UInt64?
  // Held while a segment is being prepared, so that an append that needs the segment waits for it.
  private let slot: Mutex<Slot>
  // In the order of their release.
  private let spares: Mutex<[Spare]>
  /// The free space of the segment in use after the latest append; negative if that needs the next segment.
  let roomBytes = Atomic<Int>(0)

  /// How many bytes of the file are filled between two syncs. They are few, so that these syncs do not delay
  /// those of the segment in use.
  private static var fillBytes: Int { 512 << 10 }
  /// How many of them are written at once. Linux caches a file in pieces (folios) as large as the writes that made
  /// them, and each later append and sync goes through all blocks of its piece.
  private static var fillWriteBytes: Int { 64 << 10 }
  /// Without pauses, a file is expected to be filled this many times as fast as the log grows.
  private static var fillSpeedFactor: Int { 3 }

  init(
    _ files: Files,
    _ directory: String,
    _ configuration: LogConfiguration,
    key: SecretKey?,
    nextSequence: UInt64,
    ready: Segment<Files>? = nil,
    spares: [Spare] = []
  ) {
    self.files = files
    self.directory = directory
    self.configuration = configuration
    keyFingerprint = key?.fingerprint
    slot = Mutex(Slot(sequence: nextSequence, ready: ready))
    self.spares = Mutex(spares)
  }

  /// Prepares the next segment unless one is ready. After an error it may be called again, and the append
  /// that needs the segment also tries once more itself.
  package func prepare() throws(LogError) {
    try prepare(bytes: configuration.segmentBytesMax)
  }

  /// Like `prepare()`, and leaves the disk to the appends by calling `pause` between the steps of filling a new file,
  /// unless the segment is needed soon.
  package func prepare(pause: () -> Void) throws(LogError) {
    try prepare(bytes: configuration.segmentBytesMax, pause: pause)
  }

  /// Prepares the next segment in the file `SegmentNames.reserve`, which must exist. The file keeps its name and its
  /// disk space until the segment is complete, so neither another process nor a crash can take that space away.
  package func prepareInReserve() throws(LogError) {
    try slot.withLock { slot throws(LogError) in
      guard slot.ready == nil else { return }
      let reserve: String = directory + "/" + SegmentNames.reserve
      slot.ready = try openSegment(slot.sequence) { () throws(FileError) in
        let file: Files.File = try files.open(reserve, .readWrite)
        defer { files.close(file) }
        let bytes: Int = max(configuration.segmentBytesMax, try files.size(file))
        try fill(file, bytes)
        try complete(file, at: reserve, as: slot.sequence, bytes: bytes)
      }
    }
  }

  /// Like `prepare()` with another size, for the first segment of a new log.
  func prepare(bytes: Int, pause: () -> Void = {}) throws(LogError) {
    try slot.withLock { slot throws(LogError) in
      if slot.ready == nil { slot.ready = try make(slot.sequence, bytes, pause: pause) }
    }
  }

  /// Whether the next segment is ready. Does not wait for one being prepared.
  package var isReady: Bool {
    slot.withLockIfAvailable { $0.ready != nil } ?? false
  }

  /// Returns the next segment, at least `bytes` long, and prepares it first if it is not ready.
  func take(bytes: Int) throws(LogError) -> Segment<Files> {
    try slot.withLock { slot throws(LogError) in
      let ready = slot.ready
      // If it is too small, another one is made in its place.
      slot.ready = nil
      let segment =
        if let ready, ready.byteCount >= bytes {
          ready
        } else {
          try make(slot.sequence, max(bytes, configuration.segmentBytesMax))
        }
      slot.sequence += 1
      return segment
    }
  }

  /// Keeps a released segment's file for reuse, or removes it if it is small or enough files are kept.
  func recycle(_ segment: UInt64, bytes: Int) throws(FileError) {
    let path = directory + "/" + SegmentNames.name(segment)
    guard spares.withLock({ Self.keeps(bytes, beside: $0, configuration) }) else {
      try files.remove(path)
      return
    }
    let name = SegmentNames.spareName(segment)
    try files.rename(path, to: directory + "/" + name)
    spares.withLock { $0.append(Spare(name: name, byteCount: bytes)) }
  }

  /// Whether a released file of `bytes` bytes is worth keeping in addition to `spares`.
  static func keeps(
    _ bytes: Int,
    beside spares: [Spare],
    _ configuration: LogConfiguration
  ) -> Bool {
    let used = spares.reduce(0) { $0 + $1.byteCount }
    return bytes >= configuration.segmentBytesMax && used + bytes <= configuration.spareBytesMax
  }

  /// Creates a segment. `writeFrames` gets its file and salt before the file is synced and named.
  func make(
    _ sequence: UInt64,
    _ bytes: Int,
    writeFrames: (Files.File, UInt64) throws(FileError) -> Void = { _, _ in },
    pause: () -> Void = {}
  ) throws(LogError) -> Segment<Files> {
    let temporary = directory + "/" + SegmentNames.preparing
    let spare = takeSpare(bytes: bytes)
    return try openSegment(sequence) { () throws(FileError) in
      do throws(FileError) {
        if let spare {
          // The release must be durable before the file is overwritten. Otherwise a crash could bring the old
          // name back with the new content.
          try files.syncDirectory(directory)
          try files.rename(directory + "/" + spare.name, to: temporary)
        }
        let file = try files.open(temporary, spare == nil ? .create : .readWrite)
        defer { files.close(file) }
        if spare == nil { try fill(file, bytes, pause: pause) }
        let fileBytes: Int = spare?.byteCount ?? bytes
        try complete(file, at: temporary, as: sequence, bytes: fileBytes, writeFrames: writeFrames)
      } catch {
        // If the file cannot be removed now, the next attempt or the next opening removes it.
        try? files.remove(temporary)
        throw error
      }
    }
  }

  /// Opens the segment that `create` has made. Throws `diskFull` if there was no space for it.
  private func openSegment(
    _ sequence: UInt64,
    create: () throws(FileError) -> Void
  ) throws(LogError) -> Segment<Files> {
    do throws(FileError) {
      try create()
    } catch {
      throw error.isDiskFull ? .diskFull(file: error.path) : LogError(error)
    }
    return try Segment(opening: directory, sequence, files, .readWrite)
  }

  /// Gives a filled file the header and then the name of a segment.
  private func complete(
    _ file: Files.File,
    at path: String,
    as sequence: UInt64,
    bytes: Int,
    writeFrames: (Files.File, UInt64) throws(FileError) -> Void = { _, _ in }
  ) throws(FileError) {
    var writer = ByteWriter(capacity: SegmentHeader.byteCount)
    let header = SegmentHeader(
      sequence: sequence,
      salt: files.salt(),
      fileBytes: UInt32(clamping: bytes),
      keyFingerprint: keyFingerprint
    )
    header.encode(into: &writer)
    try files.write(file, writer.bytes, at: 0)
    try writeFrames(file, header.salt)
    try files.syncData(file)
    try files.rename(path, to: directory + "/" + SegmentNames.name(sequence))
    try files.syncDirectory(directory)
  }

  private func fill(_ file: Files.File, _ bytes: Int, pause: () -> Void = {}) throws(FileError) {
    try files.preallocate(file, bytes: bytes)
    let zeros = UnsafeMutableRawBufferPointer.allocate(
      byteCount: min(Self.fillWriteBytes, bytes),
      alignment: 4096
    )
    defer { zeros.deallocate() }
    zeros.initializeMemory(as: UInt8.self, repeating: 0)
    var at = 0
    while at < bytes {
      let count = min(zeros.count, bytes - at)
      try files.write(file, UnsafeRawBufferPointer(rebasing: zeros[..<count]), at: at)
      at += count
      guard at == bytes || at.isMultiple(of: Self.fillBytes) else { continue }
      try files.syncData(file)
      let room: Int = roomBytes.load(ordering: .relaxed) - Self.fillBytes
      if at < bytes, bytes - at < room * Self.fillSpeedFactor { pause() }
    }
  }

  /// The oldest spare file of at least `bytes` bytes; it is taken off the list.
  private func takeSpare(bytes: Int) -> Spare? {
    spares.withLock { spares in
      spares.firstIndex { $0.byteCount >= bytes }.map { spares.remove(at: $0) }
    }
  }
}
