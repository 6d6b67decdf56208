import MartletBase
import MartletCompression
import MartletThreads
import Synchronization

/// Copies changes from one file to another that has its own dictionaries. One thread at a time may use it.
///
/// Changes wait in a queue of batches, which helper threads with a low priority compress again. The copier never waits for a helper:
/// if the oldest batch is not ready, it does the work itself. A busy machine therefore loses only one core, and cannot stall the copy.
final class RecordCopier {
  private final class Batch: @unchecked Sendable {
    // Safe to share: the input does not change once the batch is queued. One helper writes the output, and then sets `isReady`.
    var changes: [(revision: ChangeRevision, header: RecordHeader, body: Range<Int>)] = []
    var bodies = ByteWriter()
    var contentBytes = 0
    var dictionary: CompressionDictionary?

    /// The content of the changes that were compressed, and their new frames.
    var contents = ByteWriter()
    let frames = CompressedValues()
    let isReady = Atomic<Bool>(false)

    func body(_ range: Range<Int>) -> UnsafeRawBufferPointer {
      UnsafeRawBufferPointer(rebasing: bodies.bytes[range])
    }
  }

  /// The batches that no thread has begun. Helpers take the newest one, which the copier needs last.
  private final class Unclaimed: Sendable {
    let batches = Mutex<[Batch]>([])
    let wakeUps = Mailbox<Void>()
  }

  private static let batchBytes = 256 << 10
  private static let helpersMax = 3

  private let memory: MemoryPlan
  private let source: RecordCodec
  private let decoder: RecordDecoder
  private let encoder: RecordEncoder
  private let unclaimed = Unclaimed()
  private var hasHelpers = false
  private var queue: [Batch] = []
  private var queuedBytes = 0
  private var isAtEnd = false
  /// The revision from which the source has not been read.
  private(set) var next: ChangeRevision
  /// The length of the pairs and keys that were written.
  private(set) var copiedBytes = 0

  init(from first: ChangeRevision, of source: LMDBEnvironment, to target: LMDBEnvironment) {
    next = first
    memory = target.memory
    self.source = source.codec
    decoder = RecordDecoder(source.codec)
    encoder = target.encoder
  }

  deinit { unclaimed.wakeUps.close() }

  /// Whether the end of a snapshot was reached, and everything before it is written.
  var isFinished: Bool { isAtEnd && queue.isEmpty }

  /// Writes the next batch. `snapshot` must not be older than that of the previous call.
  func copyBatch(from snapshot: LMDBSnapshot, to writer: inout RecordWriter) throws(StorageError) {
    while !isAtEnd, queuedBytes < memory.copiedRecordBytesMax { try readBatch(from: snapshot) }
    let batch = queue.removeFirst()
    queuedBytes -= batch.contentBytes
    copiedBytes += batch.contentBytes
    unclaimed.batches.withLock { if $0.first === batch { $0.removeFirst() } }
    let isReady =
      batch.isReady.load(ordering: .acquiring) && batch.dictionary === encoder.currentDictionary
    var offset = 0
    var position = 0
    for (revision, header, body) in batch.changes {
      var content: UnsafeRawBufferPointer? = batch.body(body)
      if header.dictionary != nil, isReady {
        content = UnsafeRawBufferPointer(
          rebasing: batch.contents.bytes[offset..<offset + header.contentBytes]
        )
        offset += header.contentBytes
      } else if let number = header.dictionary {
        content = decoder.decompress(batch.body(body), to: header.contentBytes, dictionary: number)
      }
      guard let content else {
        throw .corrupt(path: source.path, reason: "revision \(revision) has a wrong checksum")
      }
      let frame = isReady ? batch.frames.value(of: revision, from: &position) : nil
      if frame != nil { encoder.train(on: content) }
      try writer.write(
        revision,
        RevisionValue(bytes: content, tombstone: header.isTombstone),
        compressed: frame
      )
    }
    withExtendedLifetime(batch) {}
  }

  private func readBatch(from snapshot: LMDBSnapshot) throws(StorageError) {
    let batch = Batch()
    isAtEnd = try snapshot.forEachChange(from: next) { change in
      let start = batch.bodies.count
      batch.bodies.append(change.body)
      batch.changes.append((change.revision, change.header, start..<batch.bodies.count))
      batch.contentBytes += RevisionKey.byteCount + change.header.contentBytes
      next = change.revision.successor
      return batch.contentBytes < Self.batchBytes
    }
    batch.dictionary = encoder.currentDictionary
    queue.append(batch)
    queuedBytes += batch.contentBytes
    // The helpers would not be worth their start for less than one full queue.
    guard encoder.compresses, copiedBytes > 0, memory.processorCount > 1 else { return }
    if !hasHelpers { startHelpers() }
    unclaimed.batches.withLock { $0.append(batch) }
    unclaimed.wakeUps.post(())
  }

  private func startHelpers() {
    hasHelpers = true
    for _ in 0..<min(memory.processorCount - 1, Self.helpersMax) {
      // The copier itself does what no helper has prepared.
      try? WorkerThread(name: "martlet-copy") { [unclaimed, source] in
        WorkerThread.lowerPriority()
        let decoder = RecordDecoder(source)
        let compressor = Compressor()
        while unclaimed.wakeUps.takeOne() != nil {
          guard let batch = unclaimed.batches.withLock({ $0.popLast() }) else { continue }
          Self.prepare(batch, decoder, compressor)
        }
      }.detach()
    }
  }

  /// Leaves damage for the copier to report.
  private static func prepare(_ batch: Batch, _ decoder: RecordDecoder, _ compressor: Compressor) {
    var scratch = ByteWriter()
    _ = batch.contents.reserve(batch.contentBytes)
    for (revision, header, body) in batch.changes {
      var content = batch.body(body)
      if let number = header.dictionary {
        let memory = batch.contents.reserve(header.contentBytes)
        guard
          let plain = decoder.decompress(
            content,
            to: header.contentBytes,
            dictionary: number,
            into: memory
          )
        else { return }
        batch.contents.advance(by: plain.count)
        content = plain
      }
      guard RecordEncoder.mayCompress(content),
        let frame = RecordEncoder.compress(
          content,
          by: compressor,
          with: batch.dictionary,
          into: &scratch
        )
      else { continue }
      batch.frames.append(CompressedValue(frame: frame, dictionary: batch.dictionary), of: revision)
    }
    batch.isReady.store(true, ordering: .releasing)
  }
}
