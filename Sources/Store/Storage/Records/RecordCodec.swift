import MartletBase
import MartletCompression
import MartletCrypto
import Synchronization

/// The state that the readers and the writer of one file share to encode and decode its records.
/// Thread-safe.
final class RecordCodec: Sendable {
  /// For errors. It changes when the file replaces the store's.
  let name: Mutex<String>
  let format: FileFormat
  let cache: RecordCache
  /// Dictionary number n is at index n - 1. A new one is added before the commit that stores it.
  let dictionaries = Mutex<[CompressionDictionary]>([])
  /// `StoreSummary.sequence` of the last commit. A reader that begins later must not see a lower one.
  let sequence = Atomic<UInt64>(0)

  init(path: String, format: FileFormat, cacheBytes: Int) {
    name = Mutex(path)
    self.format = format
    cache = RecordCache(bytesMax: cacheBytes)
  }

  var path: String { name.withLock { $0 } }

  /// The size of the checksum or encryption overhead around a record's body, in bytes.
  var sealBytes: Int { format.key == nil ? RecordHeader.checksumBytes : Cipher.overheadBytes }
}

/// Turns content into records: compressed where that pays, then encrypted or given a checksum. One thread at a
/// time may use it.
final class RecordEncoder {
  /// Compressing less than this saves too little for its cost.
  private static let compressedBytesMin = 512
  /// From this size on, compression dominates the cost of a write, and a dictionary gains little.
  private static let fastBytesMin = 128 << 10

  private let codec: RecordCodec
  private let cipher: Cipher?
  private let compressor: Compressor?
  private lazy var fastCompressor = Compressor(isFast: true)
  private var trainer: DictionaryTrainer
  private var dictionary: (number: Int, content: CompressionDictionary)?
  /// The dictionary of the last frame that came from another store, and its number in this one.
  private var adopted: (number: Int, content: CompressionDictionary)?
  private var record = ByteWriter()
  private var frame = ByteWriter()
  private var associated = ByteWriter()

  init(_ codec: RecordCodec, compresses: Bool, memory: MemoryPlan) {
    self.codec = codec
    trainer = DictionaryTrainer(memory: memory)
    cipher = codec.format.key.map(Cipher.init)
    compressor = compresses ? Compressor() : nil
    dictionary = codec.dictionaries.withLock { all in all.last.map { (all.count, $0) } }
  }

  var compresses: Bool { compressor != nil }

  var currentDictionary: CompressionDictionary? { dictionary?.content }

  /// The record of a revision, valid until the next call. `received` must decompress to `value`. `prefersSpeed` compresses
  /// a large value faster, but less.
  @inline(__always)
  func encode(
    _ value: RevisionValue,
    compressed received: CompressedValue? = nil,
    of revision: ChangeRevision,
    after predecessor: ChangeRevision,
    key: UnsafeRawBufferPointer,
    prefersSpeed: Bool = false
  ) -> UnsafeRawBufferPointer {
    var header = RecordHeader(contentBytes: value.bytes.count)
    header.isTombstone = value.tombstone
    header.predecessor = predecessor
    var body = value.bytes
    if let received, compressor != nil, let number = adopt(received.dictionary) {
      body = received.frame
      header.dictionary = number
      header.bodyBytes = body.count
    } else if compresses, Self.mayCompress(body),
      let compressed = compress(body, prefersSpeed: prefersSpeed)
    {
      body = compressed.frame
      header.dictionary = compressed.dictionary
      header.bodyBytes = body.count
    }
    return seal(header, for: revision, body, key: key)
  }

  /// The record of a `NamedKey`, valid until the next call.
  func encode(
    _ content: UnsafeRawBufferPointer,
    key: UnsafeRawBufferPointer
  )
    -> UnsafeRawBufferPointer
  {
    seal(RecordHeader(contentBytes: content.count), for: nil, content, key: key)
  }

  /// The record of a `NamedKey`, compressed without a dictionary where that pays. It is valid until the next call.
  func encode(
    compressing content: UnsafeRawBufferPointer,
    key: UnsafeRawBufferPointer
  ) -> UnsafeRawBufferPointer {
    guard let compressor, let body = Self.compress(content, by: compressor, into: &frame) else {
      return encode(content, key: key)
    }
    var header = RecordHeader(contentBytes: content.count)
    header.dictionary = 0
    header.bodyBytes = body.count
    return seal(header, for: nil, body, key: key)
  }

  /// The number of another store's dictionary in this one, which gets it if necessary; nil if it has too many.
  private func adopt(_ content: CompressionDictionary?) -> Int? {
    guard let content else { return 0 }
    if let adopted, adopted.content === content { return adopted.number }
    let number: Int? = codec.dictionaries.withLock { all in
      if let index = all.lastIndex(where: { $0.bytes == content.bytes }) { return index + 1 }
      guard all.count < DictionaryTrainer.dictionariesMax else { return nil }
      all.append(content)
      dictionary = (all.count, content)
      return all.count
    }
    adopted = number.map { ($0, content) }
    return number
  }

  private func compress(
    _ content: UnsafeRawBufferPointer,
    prefersSpeed: Bool
  ) -> (frame: UnsafeRawBufferPointer, dictionary: Int)? {
    guard let compressor else { return nil }
    if prefersSpeed, content.count >= Self.fastBytesMin {
      return Self.compress(content, by: fastCompressor, into: &frame).map { ($0, 0) }
    }
    train(on: content)
    return Self.compress(content, by: compressor, with: dictionary?.content, into: &frame)
      .map { ($0, dictionary?.number ?? 0) }
  }

  /// Offers a value as a sample for the next dictionary. `encode` does that with those that it compresses.
  func train(on content: UnsafeRawBufferPointer) {
    guard let compressor, (dictionary?.number ?? 0) < DictionaryTrainer.dictionariesMax,
      let better = trainer.offer(content, current: dictionary?.content, compressor)
    else { return }
    dictionary = codec.dictionaries.withLock { all in
      all.append(better)
      return (all.count, better)
    }
  }

  /// Whether the compression of a change is worth an attempt.
  @inline(__always)
  static func mayCompress(_ content: UnsafeRawBufferPointer) -> Bool {
    content.count >= compressedBytesMin && !Compressor.looksRandom(content)
  }

  /// Nil if it saves too little. The result lies in the memory of `frame`.
  static func compress(
    _ content: UnsafeRawBufferPointer,
    by compressor: Compressor,
    with dictionary: CompressionDictionary? = nil,
    into frame: inout ByteWriter
  ) -> UnsafeRawBufferPointer? {
    let room = content.count - content.count / 8
    frame.removeAll()
    let target = UnsafeMutableRawBufferPointer(start: frame.reserve(room), count: room)
    return compressor.compress(content, into: target, with: dictionary)
      .map { UnsafeRawBufferPointer(start: target.baseAddress, count: $0) }
  }

  @inline(__always)
  private func seal(
    _ header: RecordHeader,
    for revision: ChangeRevision?,
    _ body: UnsafeRawBufferPointer,
    key: UnsafeRawBufferPointer
  ) -> UnsafeRawBufferPointer {
    record.removeAll()
    header.encode(for: revision, into: &record)
    guard let cipher else {
      record.append(body)
      record.append(integer: checksum(key: key, record.bytes).littleEndian)
      return record.bytes
    }
    associated.removeAll()
    associated.append(key)
    associated.append(record.bytes)
    let count = body.count + Cipher.overheadBytes
    cipher.seal(body, boundTo: associated.bytes, into: record.reserve(count))
    record.advance(by: count)
    return record.bytes
  }
}

/// Verifies records and returns their content. One thread at a time may use it.
final class RecordDecoder {
  private let codec: RecordCodec
  private let cipher: Cipher?
  private lazy var decompressor = Decompressor()
  /// A copy of the codec's list, which spares the lock.
  private var dictionaries: [CompressionDictionary] = []
  private var associated = ByteWriter()
  private var body = ByteWriter()
  private var content = ByteWriter()

  init(_ codec: RecordCodec) {
    self.codec = codec
    cipher = codec.format.key.map(Cipher.init)
  }

  /// The content of a whole record whose header has `headerBytes`; nil if the record is damaged or belongs to another key.
  /// It is valid while `record` is, until the next call.
  @inline(__always)
  func decode(
    _ record: UnsafeRawBufferPointer,
    _ header: RecordHeader,
    headerBytes: Int,
    key: UnsafeRawBufferPointer
  ) -> UnsafeRawBufferPointer? {
    guard let body = open(record, headerBytes: headerBytes, key: key) else { return nil }
    guard let number = header.dictionary else { return body }
    return decompress(body, to: header.contentBytes, dictionary: number)
  }

  /// The content of the record of a `NamedKey`; nil if the record is damaged or belongs to another key.
  func decode(
    named record: UnsafeRawBufferPointer,
    key: UnsafeRawBufferPointer
  ) -> UnsafeRawBufferPointer? {
    guard let (header, headerBytes) = RecordHeader.decode(record, for: nil),
      record.count == headerBytes + header.bodyBytes + codec.sealBytes
    else { return nil }
    return decode(record, header, headerBytes: headerBytes, key: key)
  }

  /// The body of a whole record, which may be compressed; otherwise like `decode`.
  @inline(__always)
  func open(
    _ record: UnsafeRawBufferPointer,
    headerBytes: Int,
    key: UnsafeRawBufferPointer
  ) -> UnsafeRawBufferPointer? {
    guard let cipher else {
      let end = record.count - RecordHeader.checksumBytes
      let stored = UInt32(littleEndian: record.loadUnaligned(fromByteOffset: end, as: UInt32.self))
      let isIntact = stored == checksum(key: key, UnsafeRawBufferPointer(rebasing: record[..<end]))
      return isIntact ? UnsafeRawBufferPointer(rebasing: record[headerBytes..<end]) : nil
    }
    associated.removeAll()
    associated.append(key)
    associated.append(UnsafeRawBufferPointer(rebasing: record[..<headerBytes]))
    let sealed = UnsafeRawBufferPointer(rebasing: record[headerBytes...])
    let target = body.reserve(sealed.count)
    guard cipher.open(sealed, boundTo: associated.bytes, into: target) else { return nil }
    return UnsafeRawBufferPointer(start: target, count: sealed.count - Cipher.overheadBytes)
  }

  /// Nil if the frame is invalid. The content is valid until the next call, unless `memory` is given for it.
  func decompress(
    _ frame: UnsafeRawBufferPointer,
    to count: Int,
    dictionary number: Int,
    into memory: UnsafeMutableRawPointer? = nil
  ) -> UnsafeRawBufferPointer? {
    if number > dictionaries.count { dictionaries = codec.dictionaries.withLock { $0 } }
    guard number <= dictionaries.count else { return nil }
    let target = UnsafeMutableRawBufferPointer(
      start: memory ?? content.reserve(count),
      count: count
    )
    let dictionary = number == 0 ? nil : dictionaries[number - 1]
    let isValid = decompressor.decompress(frame, into: target, with: dictionary)
    return isValid ? UnsafeRawBufferPointer(target) : nil
  }
}
