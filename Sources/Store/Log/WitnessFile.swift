import MartletBase
import MartletFiles

/// A witness as it was read, and how far it can be trusted.
struct FoundWitness {
  var record: Witness
  /// Whether it is in the file to which it was written. The original of a copy may have been used further.
  var isOriginal: Bool
  /// Whether the machine has kept running since it was written, so that no write to it was lost.
  var isOfThisBoot: Bool

  /// Whether everything that it records is in the segments unless they are damaged.
  var isLowerBound: Bool { !record.isVolatile || isOfThisBoot }
  /// Whether no later term or vote was reported as durable.
  var hasLatestVote: Bool { isOriginal && isLowerBound }
  /// Whether no later sync was reported.
  var isExact: Bool { hasLatestVote && (isOfThisBoot || record.isClosed) }
}

/// The file that holds the witness of a log. The log works without it, but never with one that has fallen behind.
final class WitnessFile<Files: FileSystem> {
  private enum State {
    /// The next record opens or creates the file.
    case unopened
    case open(FileHandle<Files>, fileID: UInt64, written: Witness)
    /// A write has failed, and the file has yet to be removed.
    case outdated
    /// The file was removed. Creating it is tried again when the log has left this segment.
    case removed(sequence: UInt64)
  }

  /// One copy ends the file's first page and the other begins its second, so that one short write replaces both.
  private static var offset: Int { 4096 - Witness.byteCount }

  private let files: Files
  private let directory: String
  private let bootID: UInt64
  private var state = State.unopened
  private var buffer = ByteWriter(capacity: 2 * Witness.byteCount)

  private var path: String { directory + "/" + SegmentNames.witness }

  init(_ directory: String, _ files: Files) {
    self.files = files
    self.directory = directory
    bootID = files.bootID() ?? 0
  }

  /// The later of the intact copies; nil if there is none, or the file cannot be read.
  func read() -> FoundWitness? {
    guard let handle = try? FileHandle(files, path, .read),
      let block = try? handle.block(Self.offset..<Self.offset + 2 * Witness.byteCount)
    else { return nil }
    defer { withExtendedLifetime(block) {} }
    let copies = [0, Witness.byteCount].compactMap {
      Witness(decoding: UnsafeRawBufferPointer(rebasing: block.bytes.dropFirst($0)))
    }
    return copies.max { ($0.sequence, $0.offset) < ($1.sequence, $1.offset) }.map { record in
      FoundWitness(
        record: record,
        isOriginal: record.fileID == files.identity(handle.file),
        isOfThisBoot: bootID != 0 && record.bootID == bootID
      )
    }
  }

  /// Replaces the record. It waits for the disk only if the term or the vote has changed, and when the log is opened
  /// or closed. If the file cannot be written it is removed; throws if that fails too.
  func record(_ witness: Witness) throws(LogError) {
    switch state {
    case .removed(let sequence) where sequence == witness.sequence: return
    case .outdated: break
    case .unopened, .open, .removed:
      if (try? write(witness)) != nil { return }
    }
    state = .outdated
    try remove()
    state = .removed(sequence: witness.sequence)
  }

  /// Removes the file durably, if there is one.
  func remove() throws(LogError) {
    do throws(FileError) {
      try files.remove(path)
    } catch {
      guard error.isMissing else { throw LogError(error) }
    }
    try LogError.wrapping(files.syncDirectory(directory))
  }

  private func write(_ witness: Witness) throws(LogError) {
    let handle: FileHandle<Files>
    var witness = witness
    var before: Witness?
    if case .open(let opened, let fileID, let written) = state {
      handle = opened
      witness.fileID = fileID
      before = written
    } else if let existing = try? FileHandle(files, path, .readWrite) {
      handle = existing
    } else {
      handle = try FileHandle(files, path, .create)
      try LogError.wrapping(files.syncDirectory(directory))
    }
    if before == nil { witness.fileID = files.identity(handle.file) }
    witness.bootID = bootID
    witness.isVolatile = !files.isDurable
    buffer.removeAll()
    witness.encode(into: &buffer)
    // The buffer has capacity for the second copy, so the first one does not move.
    buffer.append(buffer.bytes)
    try LogError.wrapping(files.write(handle.file, buffer.bytes, at: Self.offset))
    if before?.term != witness.term || before?.vote != witness.vote
      || before?.isClosed != witness.isClosed
    {
      try LogError.wrapping(files.syncData(handle.file))
    }
    state = .open(handle, fileID: witness.fileID, written: witness)
  }
}
