import Glibc
import MartletFiles
package import MartletProto

/// Writes keys to a directory, one file for each.
///
/// The caller passes all keys twice and in order: to `plan`, which changes nothing, and after `begin` to `write`. A file that
/// has the right value is not touched. Keys with a lease are omitted, because an import would make them permanent.
package struct DirectoryExport {
  private typealias Path = KeyFileName.Path

  package private(set) var keyCount: Int = 0
  package private(set) var leasedCount: Int = 0
  package private(set) var removedCount: Int = 0

  private let path: String
  /// The beginning of every key, which the paths omit.
  private let keyPrefix: [UInt8]
  /// Nil until the directory exists.
  private var directory: KeyDirectory?
  /// The files that the directory had, by their keys.
  private var present: [[UInt8]: [Path]] = [:]
  /// The keys of the exported prefix that have a file, but were not passed to `plan`.
  private var stale: Set<[UInt8]> = []
  private var neededDirectories: Set<Path> = []
  /// The keys whose files stay, although the export does not cover them.
  private var foreign: Set<[UInt8]> = []
  private var lock: OpenFile?

  private static let temporaryName: [UInt8] = Array(".martletctl-part".utf8)

  /// `prefix` selects the keys, and begins with `keyPrefix`.
  package init(to path: String, prefix: [UInt8], keyPrefix: [UInt8]) throws {
    self.path = path
    self.keyPrefix = keyPrefix
    directory = Files.exists(path) ? try KeyDirectory(path) : nil
    for file in directory?.files ?? [] {
      let key: [UInt8] = keyPrefix + KeyFileName.key(of: file)
      present[key, default: []].append(file)
      if key.starts(with: prefix) { stale.insert(key) } else { foreign.insert(key) }
    }
  }

  /// Throws if the key cannot have a file.
  package mutating func plan(_ pair: Mvccpb.KeyValue) throws {
    guard pair.lease == 0 else {
      leasedCount += 1
      return
    }
    let plain: Path = KeyFileName.path(of: pair.key.dropFirst(keyPrefix.count))
    let longest: Path = KeyFileName.marking(plain, isRaw: false, isDirectory: true)
    guard plain.count <= KeyFileName.depthMax,
      longest.allSatisfy({ $0.count <= KeyFileName.bytesMax })
    else {
      throw InputError(
        .content,
        "the key \(KeyText.quoted(pair.key)) is too long or too deep for a path; export to a file instead"
      )
    }
    for depth in 1..<plain.count { neededDirectories.insert(Array(plain[..<depth])) }
    stale.remove(pair.key)
    keyCount += 1
  }

  /// Creates the directory, and with `prunes` removes the files of keys that no longer exist. Without it, such a file is an
  /// error, because an import would bring its key back.
  package mutating func begin(prunes: Bool) throws {
    let obsolete: [Path] = stale.sorted { $0.lexicographicallyPrecedes($1) }.flatMap {
      present[$0] ?? []
    }
    if let directory { try check(directory, removing: obsolete, prunes: prunes) }
    try InputError.wrapping(Files.createDirectories(path, .ifPossible))
    let target: KeyDirectory = try directory ?? KeyDirectory(path)
    directory = target
    let marker: OpenFile = try target.open([KeyDirectory.unfinishedMarker], flags: O_RDWR | O_CREAT)
    guard flock(marker.descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
      throw InputError(.inputOutput, "another export is writing \(path)")
    }
    lock = marker
    for file in obsolete { try InputError.wrapping(Self.remove(file, in: target)) }
    removedCount = obsolete.count
  }

  private func check(_ directory: KeyDirectory, removing obsolete: [Path], prunes: Bool) throws {
    if let first = obsolete.first, !prunes || keyCount == 0 {
      let more: String = obsolete.count > 1 ? " and \(obsolete.count - 1) more files" : ""
      let advice: String =
        keyCount == 0
        ? "there are no keys to export, so check the prefix" : "add --prune to remove such files"
      throw InputError(
        .content,
        "no exported key belongs to \(directory.text(first))\(more); \(advice)"
      )
    }
    for file in foreign.flatMap({ present[$0] ?? [] }) where neededDirectories.contains(file) {
      throw InputError(
        .content,
        "the export needs a directory in place of \(directory.text(file)); add %value to that name"
      )
    }
  }

  package func write(_ pair: Mvccpb.KeyValue) throws {
    guard pair.lease == 0, let directory else { return }
    let content: [UInt8]? = KeyFileContent.content(for: pair.value)
    let plain: Path = KeyFileName.path(of: pair.key.dropFirst(keyPrefix.count))
    let parent: OpenFile = try InputError.wrapping(directory.parent(of: plain, creating: true))
    let occupant: mode_t? = try InputError.wrapping(parent.mode(of: plain[plain.count - 1]))
    let file: Path = KeyFileName.marking(
      plain,
      isRaw: content == nil,
      isDirectory: neededDirectories.contains(plain) || occupant.map { $0 & S_IFMT } == S_IFDIR
    )
    let earlier: [Path] = present[pair.key] ?? []
    if try !earlier.contains(file) || directory.valueIfClear(at: file) != pair.value {
      let name: [UInt8] = file[file.count - 1]
      // A file system that ignores case would give two keys one file.
      guard try earlier.contains(file) || InputError.wrapping(parent.mode(of: name)) == nil else {
        throw InputError(.inputOutput, "\(directory.text(file)) exists under another spelling")
      }
      try InputError.wrapping(Self.replace(name, in: parent, with: content ?? pair.value))
    }
    for other in earlier where other != file {
      try InputError.wrapping(Self.remove(other, in: directory))
    }
  }

  /// Declares the directory complete.
  package func finish() throws {
    guard let directory else { return }
    try InputError.wrapping(Self.remove([KeyDirectory.unfinishedMarker], in: directory))
    lock?.close()
  }

  /// A new file is private, and one that is replaced passes on its permissions. A hard link keeps the old content.
  private static func replace(
    _ name: [UInt8],
    in parent: OpenFile,
    with content: [UInt8]
  ) throws(FileError) {
    let temporary: [CChar] = temporaryName.terminated
    unlinkat(parent.descriptor, temporary, 0)
    let file = try OpenFile(temporaryName, in: parent, flags: O_WRONLY | O_CREAT | O_EXCL)
    defer { unlinkat(parent.descriptor, temporary, 0) }
    if let mode = try parent.mode(of: name) { fchmod(file.descriptor, mode & 0o777) }
    try file.write(content)
    try FileError.check(.rename, parent.path(of: name)) {
      renameat(parent.descriptor, temporary, parent.descriptor, name.terminated)
    }
  }

  /// Removes a file, and the directories that it leaves empty.
  private static func remove(_ file: Path, in directory: KeyDirectory) throws(FileError) {
    for depth in (1...file.count).reversed() {
      let parent: OpenFile = try directory.parent(of: Array(file[..<depth]))
      let name: [UInt8] = file[depth - 1]
      guard depth < file.count else {
        try FileError.check(.remove, parent.path(of: name)) {
          unlinkat(parent.descriptor, name.terminated, 0)
        }
        continue
      }
      guard unlinkat(parent.descriptor, name.terminated, AT_REMOVEDIR) == 0 else { return }
    }
  }
}
