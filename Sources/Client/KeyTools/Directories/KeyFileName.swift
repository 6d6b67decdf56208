import MartletBase

/// The names of the files in a directory of keys. A file's path is its key, and each part between slashes is one name.
///
/// Every key has a path, and no path leaves the directory. `%XX` is a byte, as in a URL. Three markers cover the rest.
enum KeyFileName {
  /// The names from the directory down to a file.
  typealias Path = [[UInt8]]

  /// The longest name that Linux file systems take.
  static let bytesMax: Int = 255
  static let depthMax: Int = 100

  /// Stands for an empty part, as before the first slash of `/app`.
  private static let emptyMarker: [UInt8] = Array("%empty".utf8)
  /// Ends the name of a key that is also a directory.
  private static let valueMarker: [UInt8] = Array("%value".utf8)
  /// Ends the name of a file that is not converted as text.
  private static let rawMarker: [UInt8] = Array("%raw".utf8)

  private static let slash = UInt8(ascii: "/")
  private static let leftoverEndings: [String] = ["~", ".bak", ".orig", ".rej", ".swp"]
  private static let leftoverNames: [String] = ["Thumbs.db", "desktop.ini"]

  /// Whether a file or directory is hidden, or is a leftover of an editor, a merge or a file manager.
  static func isIgnored(_ name: [UInt8]) -> Bool {
    name.first == UInt8(ascii: ".")
      || (name.first == UInt8(ascii: "#") && name.last == UInt8(ascii: "#"))
      || leftoverEndings.contains { name.suffix($0.utf8.count).elementsEqual($0.utf8) }
      || leftoverNames.contains { name.elementsEqual($0.utf8) }
  }

  /// The path of a key, without the marker of its file.
  static func path(of key: some Collection<UInt8>) -> Path {
    key.split(separator: slash, omittingEmptySubsequences: false).map { name(of: Array($0)) }
  }

  /// The path of a key's file. A raw file's name differs from that of a directory already.
  static func marking(_ path: Path, isRaw: Bool, isDirectory: Bool) -> Path {
    var marked: Path = path
    marked[path.count - 1] += isRaw ? rawMarker : isDirectory ? valueMarker : []
    return marked
  }

  static func isRaw(_ path: Path) -> Bool { path.last.map { ends($0, with: rawMarker) } ?? false }

  static func key(of path: Path) -> [UInt8] {
    var names: Path = path
    let last: Int = path.count - 1
    if let marker = [rawMarker, valueMarker].first(where: { ends(path[last], with: $0) }) {
      names[last].removeLast(marker.count)
    }
    let parts: [[UInt8]] = names.map { $0 == emptyMarker ? [] : PercentCoding.decode($0) }
    return Array(parts.joined(separator: [slash]))
  }

  /// Encodes as little as possible, so that a file that somebody has named keeps its name.
  private static func name(of part: [UInt8]) -> [UInt8] {
    guard !part.isEmpty else { return emptyMarker }
    var special: [UInt8] = isIgnored(part) ? Array(".~#".utf8) : []
    let hasMarker: Bool = [emptyMarker, valueMarker, rawMarker].contains { ends(part, with: $0) }
    if hasMarker || PercentCoding.decode(part) != part { special.append(UInt8(ascii: "%")) }
    let isText: Bool = String(validating: part, as: UTF8.self) != nil
    let encoded: String = PercentCoding.encode(part) { byte in
      byte >= 0x80 ? isText : byte >= 0x20 && byte != 0x7F && !special.contains(byte)
    }
    return Array(encoded.utf8)
  }

  private static func ends(_ name: [UInt8], with marker: [UInt8]) -> Bool {
    name.suffix(marker.count).elementsEqual(marker)
  }
}
