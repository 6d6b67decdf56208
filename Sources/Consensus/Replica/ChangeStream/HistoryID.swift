import MartletBase
import MartletInternalProto
import MartletProto

/// A random name for one line of a cluster's history, under which its backups are stored.
///
/// The cluster ID is unsuitable: it is derived from flags, so a cluster that is restored or created again gets the same one.
/// Code that starts a new cluster from existing data must remove or replace the history.
package struct HistoryID: Hashable, Comparable, Sendable, CustomStringConvertible {
  package let rawValue: UInt64

  /// The metadata key of `ReplicatedTables.history`: 8 bytes, little-endian.
  package static let metadataKey = "replica.history"
  private static let prefix = "history-"

  /// Returns nil for 0.
  package init?(_ rawValue: UInt64) {
    guard rawValue != 0 else { return nil }
    self.rawValue = rawValue
  }

  /// Parses a `description`.
  package init?(name: some StringProtocol) {
    guard let number = UInt64(name.dropFirst(Self.prefix.count), radix: 16) else { return nil }
    self.init(number)
    guard description == name else { return nil }
  }

  package init?(decoding bytes: [UInt8]) {
    self.init(bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) })
  }

  func encoded() -> [UInt8] { withUnsafeBytes(of: rawValue.littleEndian) { [UInt8]($0) } }

  package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

  /// `history-` and 16 hexadecimal digits.
  package var description: String {
    Self.prefix + Hex.encode(rawValue)
  }

  package static func random() -> HistoryID {
    var generator = CurrentGenerator()
    return HistoryID(generator.next()) ?? random()
  }

  /// The history after a `beginHistory` request.
  static func applying(_ request: InternalRequest, to current: HistoryID?) -> HistoryID? {
    guard let message = try? Etcdserverpb.BeginHistoryRequest(decoding: request.request),
      HistoryID(message.previousID) == current
    else { return current }
    return HistoryID(message.id) ?? current
  }
}
