import MartletBase

/// One key, or a run of keys in the order of their bytes.
public struct KeyRange: Hashable, Sendable {
  let start: [UInt8]
  /// As on the wire: empty for one key, a zero byte for no end.
  let end: [UInt8]

  /// One key.
  public static func key(_ key: some BytesConvertible) -> KeyRange {
    KeyRange(start: key.bytes, end: [])
  }

  /// All keys that begin with `prefix`.
  public static func prefix(_ prefix: some BytesConvertible) -> KeyRange {
    let bytes = prefix.bytes
    return bytes.isEmpty ? .all : KeyRange(start: bytes, end: RangeEnd.ofPrefix(bytes))
  }

  /// The keys from `start`, inclusive, to `end`, exclusive.
  public static func range(
    from start: some BytesConvertible,
    to end: some BytesConvertible
  ) -> KeyRange {
    KeyRange(start: start.bytes, end: end.bytes)
  }

  /// `start` and all keys after it.
  public static func from(_ start: some BytesConvertible) -> KeyRange {
    let bytes = start.bytes
    return KeyRange(start: bytes.isEmpty ? [0] : bytes, end: RangeEnd.none)
  }

  /// Every key.
  public static let all = KeyRange(start: [0], end: RangeEnd.none)

  /// The range as the server has it, in the namespace `prefix`.
  func within(_ prefix: [UInt8]) -> KeyRange {
    if prefix.isEmpty { return self }
    let end: [UInt8] =
      if self.end.isEmpty { [] } else if self.end == RangeEnd.none {
        RangeEnd.ofPrefix(prefix)
      } else { prefix + self.end }
    return KeyRange(start: prefix + start, end: end)
  }
}

/// The options of a range read.
public struct RangeOptions: Hashable, Sendable {
  /// The maximum number of keys; nil for no limit.
  public var limit: Int64?
  /// The revision at which to read; nil for the newest. Throws `compacted` when it is compacted,
  /// and `futureRevision`.
  public var revision: Int64?
  public var order: Order?
  /// Reads the member's local state without consulting a quorum, which is faster but may return
  /// stale data.
  public var isSerializable: Bool
  /// Leaves the values out.
  public var keysOnly: Bool
  /// Only keys whose last change lies between these revisions, inclusive.
  public var modRevisionMin: Int64?
  public var modRevisionMax: Int64?
  /// Only keys whose creation lies between these revisions, inclusive.
  public var createRevisionMin: Int64?
  public var createRevisionMax: Int64?

  public init(
    limit: Int64? = nil,
    revision: Int64? = nil,
    order: Order? = nil,
    isSerializable: Bool = false,
    keysOnly: Bool = false
  ) {
    self.limit = limit
    self.revision = revision
    self.order = order
    self.isSerializable = isSerializable
    self.keysOnly = keysOnly
  }

  /// The order of what is returned. Without one it is that of the keys.
  public enum Order: Hashable, Sendable {
    case ascending(Field)
    case descending(Field)
  }

  public enum Field: Hashable, Sendable {
    case key, version, createRevision, modRevision, value
  }
}
