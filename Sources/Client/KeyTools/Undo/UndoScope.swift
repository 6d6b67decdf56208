import MartletBase
import MartletProto

/// The keys that the undo of a prefix covers.
///
/// They differ from the prefix because of the v2 API, whose layout is in `Server/V2Keys/LAYOUT.md`. Its keys have their
/// own history, and include markers that the members maintain, so a shorter prefix does not cover them. And the entry
/// of a v2 directory lies outside the prefix of its contents.
package struct UndoScope: Sendable {
  /// A prefix of v2 keys that could separate nodes from their directories.
  package struct PartialDirectory: Error, CustomStringConvertible {
    /// The prefix of the directory that contains the keys.
    let whole: [UInt8]

    package var description: String {
      "keys of the v2 API can be undone only by directory; use the prefix \(KeyText.quoted(whole))"
    }
  }

  let prefix: [UInt8]
  /// The entries of the v2 directory's ancestors, and last its own. Empty unless the prefix is a v2 directory below
  /// the root.
  var directoryEntries: [[UInt8]] = []

  /// The default prefix of the v2 API's keys, and their range.
  package static let v2Prefix = "_etcd/v2"
  static let v2Range = (key: Array("\(v2Prefix).".utf8), end: Array("\(v2Prefix)0".utf8))
  private static let v2Root = Array("\(v2Prefix)/".utf8)
  private static let slash = UInt8(ascii: "/")

  package init(prefix: [UInt8]) throws(PartialDirectory) {
    self.prefix = prefix
    guard prefix.starts(with: Self.v2Root) else { return }
    let names = prefix.dropFirst(Self.v2Root.count)
      .split(separator: Self.slash, omittingEmptySubsequences: false)
    var directory = Self.v2Root
    for name in names.prefix(while: { !$0.isEmpty }) {
      directoryEntries.append(directory + [Self.slash] + name + [Self.slash])
      directory += name + [Self.slash]
    }
    guard directory == prefix else { throw PartialDirectory(whole: directory) }
  }

  /// A prefix of all keys that are covered.
  package var enclosingPrefix: [UInt8] { directoryEntries.isEmpty ? prefix : Self.v2Root }

  var excludesV2Keys: Bool { Self.v2Prefix.utf8.starts(with: prefix) }

  /// The ranges, in the order of the keys.
  var ranges: [Etcdserverpb.RangeRequest] {
    let whole = Etcdserverpb.RangeRequest.prefix(prefix)
    if excludesV2Keys {
      return [
        .init(key: whole.key, rangeEnd: Self.v2Range.key),
        .init(key: Self.v2Range.end, rangeEnd: whole.rangeEnd),
      ]
    }
    let entries = directoryEntries.map { Etcdserverpb.RangeRequest(key: $0, rangeEnd: $0 + [0]) }
    return (entries + [whole]).sorted { $0.key.lexicographicallyPrecedes($1.key) }
  }

  package func covers(_ key: [UInt8]) -> Bool {
    guard key.starts(with: prefix) else { return directoryEntries.contains(key) }
    return !excludesV2Keys || key.lexicographicallyPrecedes(Self.v2Range.key)
      || !key.lexicographicallyPrecedes(Self.v2Range.end)
  }

  /// Whether the key is the entry of a parent directory, which is restored if it is missing but never changed.
  func isAncestor(_ key: [UInt8]) -> Bool { directoryEntries.dropLast().contains(key) }

  /// The prefix of the v2 directory whose path is `prefix`; nil if that already is a prefix of v2 keys.
  var prefixAsV2Path: [UInt8]? {
    guard !prefix.starts(with: Self.v2Root) else { return nil }
    return Self.v2Root + prefix.split(separator: Self.slash).flatMap { $0 + [Self.slash] }
  }

  /// The prefix of a v2 directory's contents; nil if `key` is not the entry of a directory.
  static func contents(ofDirectory key: [UInt8]) -> [UInt8]? {
    guard key.starts(with: v2Root), key.last == slash else { return nil }
    return v2Root + key.dropFirst(v2Root.count).split(separator: slash).flatMap { $0 + [slash] }
  }
}
