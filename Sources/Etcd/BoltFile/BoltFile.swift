import MartletFiles

/// A database file of bbolt, the format of etcd's store, opened for reading.
///
/// The content is not trusted: inconsistencies are thrown as `BoltError.damaged` with the number of the
/// page. A walk keeps at most one run of pages for each level of the tree in memory. Use the object
/// from one thread at a time. When the file is written to meanwhile, it may appear to be damaged.
package final class BoltFile {
  /// The size of a page in bytes.
  package var pageBytes: Int { meta.pageBytes }
  /// The size of the part of the file that is in use, in bytes.
  package var usedBytes: Int { Int(meta.pageCount) * meta.pageBytes }
  /// The number of the last change, which rises with each.
  package var transaction: UInt64 { meta.transaction }
  /// The bytes of all pages that walks have read so far, to show progress.
  package private(set) var bytesRead = 0

  let meta: BoltMeta
  private let file: OpenFile
  private var buffers: [PageBuffer] = []

  /// Opens the file at `path`. The database is its first `sizeBytes` bytes, or the whole file when that
  /// is nil.
  ///
  /// Throws `notBolt`, `damaged` when the file is cut short, or `failed`.
  package init(path: String, sizeBytes: Int? = nil) throws(BoltError) {
    let file = try BoltError.wrapping(OpenFile(reading: path))
    self.file = file
    let size = min(sizeBytes ?? .max, try BoltError.wrapping(file.size()))
    meta = try Self.readMeta(file, size: size)
    guard meta.pageCount <= UInt64(size / meta.pageBytes) else {
      let wanted = meta.pageCount.multipliedReportingOverflow(by: UInt64(meta.pageBytes))
      throw .damaged(
        page: nil,
        reason: "the file is truncated: it has \(size) bytes, expected "
          + (wanted.overflow ? "more than 2^64" : "\(wanted.partialValue)")
      )
    }
  }

  // MARK: Meta pages

  private static func readMeta(_ file: OpenFile, size: Int) throws(BoltError) -> BoltMeta {
    guard size > 0 else { throw .notBolt(reason: "the file is empty") }
    let first = try meta(file, at: 0, size: size)
    var second: Result<BoltMeta, BoltMeta.ValidationError> = .failure(.magic)
    if case .success(let meta) = first {
      second = try Self.meta(file, at: meta.pageBytes, size: size)
    } else {
      // The first meta page, which has the page size, cannot be read. So the second one is looked for
      // at each possible page size.
      var pageBytes = BoltFormat.pageBytesRange.lowerBound
      while pageBytes <= BoltFormat.pageBytesRange.upperBound {
        let found = try Self.meta(file, at: pageBytes, size: size)
        if case .success(let meta) = found, meta.pageBytes == pageBytes {
          second = found
          break
        }
        pageBytes *= 2
      }
    }
    switch (first, second) {
    case (.success(let first), .success(let second)):
      guard first.pageBytes == second.pageBytes else {
        throw .damaged(page: 1, reason: "the meta pages have different page sizes")
      }
      return second.transaction > first.transaction ? second : first
    case (.success(let meta), _), (_, .success(let meta)): return meta
    case (.failure(let reason), _): throw error(of: reason, size: size)
    }
  }

  private static func error(of reason: BoltMeta.ValidationError, size: Int) -> BoltError {
    switch reason {
    case .magic:
      .notBolt(reason: "not an etcd (bbolt) database: neither meta page has the magic number")
    case .version(let version):
      .notBolt(reason: "unsupported bbolt version \(version), expected \(BoltFormat.version)")
    case .checksum:
      .damaged(page: 0, reason: "neither meta page has a valid checksum")
    case .pageBytes(let bytes):
      .damaged(page: 0, reason: "the meta page has an invalid page size, \(bytes)")
    case .flags:
      .damaged(page: 0, reason: "neither meta page has the meta flag")
    }
  }

  private static func meta(
    _ file: OpenFile,
    at offset: Int,
    size: Int
  ) throws(BoltError) -> Result<BoltMeta, BoltMeta.ValidationError> {
    let count = BoltFormat.pageHeaderBytes + BoltFormat.metaBytes
    guard offset + count <= size else { return .failure(.magic) }
    let buffer = PageBuffer()
    try buffer.read(file, at: offset, count: count)
    do throws(BoltMeta.ValidationError) {
      return .success(try BoltMeta(buffer.bytes))
    } catch {
      return .failure(error)
    }
  }

  // MARK: Pages

  /// Reads the run of pages that begins with page `id`. The bytes are valid until the next call for the
  /// same level.
  func page(_ id: UInt64, level: Int) throws(BoltError) -> BoltPage {
    guard id >= 2, id < meta.pageCount else {
      throw .damaged(page: id, reason: "there is no such data page")
    }
    while buffers.count <= level { buffers.append(PageBuffer()) }
    let buffer = buffers[level]
    try buffer.read(file, at: Int(id) * pageBytes, count: pageBytes)
    let overflow = UInt64(buffer.bytes.integer(at: 12, as: UInt32.self))
    guard overflow < meta.pageCount - id else {
      throw .damaged(page: id, reason: "its \(overflow + 1) pages extend past the end of the file")
    }
    let count = (Int(overflow) + 1) * pageBytes
    guard count <= BoltFormat.runBytesMax else {
      throw .damaged(page: id, reason: "its overflow pages are too long: \(count) bytes")
    }
    if overflow > 0 { try buffer.read(file, at: Int(id) * pageBytes, count: count) }
    bytesRead += count
    let page = BoltPage(id: id, bytes: buffer.bytes)
    guard page.number == id else {
      throw .damaged(page: id, reason: "its header has the page number \(page.number)")
    }
    return page
  }
}

/// A buffer for runs of pages, which is reused.
final class PageBuffer {
  private var memory: UnsafeMutableRawPointer?
  private var capacity = 0
  private var count = 0

  /// A buffer that is larger than this, in bytes, is freed when a run that is not larger follows.
  private static let keptBytesMax = 1 << 20

  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: memory, count: count) }

  deinit {
    memory?.deallocate()
  }

  func read(_ file: OpenFile, at offset: Int, count wanted: Int) throws(BoltError) {
    if wanted > capacity || (capacity > Self.keptBytesMax && wanted <= Self.keptBytesMax) {
      memory?.deallocate()
      memory = .allocate(byteCount: wanted, alignment: 16)
      capacity = wanted
    }
    count = 0
    let target = UnsafeMutableRawBufferPointer(start: memory, count: wanted)
    count = try BoltError.wrapping(file.read(into: target, at: offset))
    guard count == wanted else {
      throw .damaged(page: nil, reason: "the file ends at byte \(offset + count)")
    }
  }
}
