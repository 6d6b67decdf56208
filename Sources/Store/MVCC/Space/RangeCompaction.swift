import MartletBase
import MartletProto
import Synchronization

/// A key range whose history is compacted independently of the other keys.
package struct RangeCompaction: Equatable, Sendable {
  /// The first key of the range.
  package let key: [UInt8]
  /// The first key after the range.
  package let end: [UInt8]
  /// Keys in the range cannot be read or watched below this revision.
  package internal(set) var revision: Int64
  /// The store's revision when the range was compacted for the first time.
  let firstAppliedAt: Int64

  /// The metadata key of a store's range compactions. It is absent until there is one.
  package static let metadataKey = "mvcc.ranges"

  func contains(_ candidate: UnsafeRawBufferPointer) -> Bool {
    key.withUnsafeBytes { compareKeys(candidate, $0) >= 0 }
      && end.withUnsafeBytes { compareKeys(candidate, $0) < 0 }
  }

  func overlaps(_ span: KeySpan) -> Bool {
    contains(span.key) || key.withUnsafeBytes { compareKeys(span.key, $0) < 0 && !span.isPast($0) }
  }

  /// Each range is four protobuf fields in this order: 1 key, 2 end, 3 `firstAppliedAt`, 4 `revision` plus one.
  static func encoded(_ ranges: [RangeCompaction]) -> [UInt8] {
    var writer = ByteWriter()
    for range in ranges {
      range.key.withUnsafeBytes { writer.append(field: 1, content: $0) }
      range.end.withUnsafeBytes { writer.append(field: 2, content: $0) }
      writer.append(field: 3, varint: range.firstAppliedAt)
      writer.append(field: 4, varint: range.revision + 1)
    }
    return [UInt8](writer.bytes)
  }

  /// Returns nil when the bytes are malformed.
  package static func decoded(_ bytes: [UInt8]) -> [RangeCompaction]? {
    try? bytes.withUnsafeBytes { bytes -> [RangeCompaction] in
      var scanner = WireScanner(bytes)
      var ranges: [RangeCompaction] = []
      while let first = try scanner.next() {
        guard case .content(let key) = first.value,
          case .content(let end)? = try scanner.next()?.value,
          case .varint(let appliedAt)? = try scanner.next()?.value,
          case .varint(let next)? = try scanner.next()?.value
        else { throw DecodeError.malformed }
        ranges.append(
          RangeCompaction(
            key: Array(key),
            end: Array(end),
            revision: Int64(clamping: next) - 1,
            firstAppliedAt: Int64(clamping: appliedAt)
          )
        )
      }
      return ranges
    }
  }
}

/// The range compactions of a store. They are changed with the store's lock held, and may be read without it.
package final class RangeCompactions: Sendable {
  private let ranges = Mutex<[RangeCompaction]>([])
  let historyGauge = Atomic<Int>(0)

  /// The range that was compacted most recently is the last one.
  package var all: [RangeCompaction] { ranges.withLock { $0 } }

  /// The approximate size in bytes of the uncompacted history of the range of `Store.trackCompactedChanges`.
  package var historySpace: Int { historyGauge.load(ordering: .relaxed) }

  /// The oldest revision at which the range compactions let all keys of `span` be read.
  package func oldestRevision(of span: KeySpan) -> Int64 {
    all.reduce(-1) { $1.overlaps(span) ? max($0, $1.revision) : $0 }
  }

  /// Whether a request names a revision that a range compaction has removed for some of its keys.
  @inline(__always)
  func forbid(_ request: Etcdserverpb.RangeRequest.View) -> Bool {
    request.revision > 0
      && request.revision
        < oldestRevision(of: KeySpan(key: request.key, rangeEnd: request.rangeEnd))
  }

  func replace(with new: [RangeCompaction]) {
    ranges.withLock { $0 = new }
  }
}
