import Glibc

/// The keys of a file or a directory that `import` and `diff` take. It is checked as a whole when it is opened, and its
/// values are read again for each pass, so they are never all in memory.
package struct KeySource {
  private enum Origin {
    case file(TextFile)
    case directory(KeyDirectory)
  }

  /// For messages.
  package let name: String
  /// The information that the keys lack, in sentences without a full stop.
  package private(set) var warnings: [String] = []
  /// Whether the source says that it lacks keys of its range.
  private var isPartial: Bool = false
  /// The ignored files and directories, by the keys that they would have.
  private var ignored: [[UInt8]: String] = [:]
  private let origin: Origin
  private let options: ImportOptions
  /// Hashes take less memory than the keys, and a collision of 64-bit hashes is negligibly rare.
  private var hashes: Set<Int> = []
  /// The longest beginning that all keys share; nil without keys.
  private var sharedPrefix: [UInt8]?

  package var count: Int { hashes.count }

  package static func isDirectory(_ path: String) -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
  }

  /// `path` is nil for standard input. Throws `InputError` if the source is damaged or has a key twice.
  package init(_ path: String?, _ options: ImportOptions) throws {
    self.options = options
    if let path, Self.isDirectory(path) {
      let directory = try KeyDirectory(path)
      name = path
      origin = .directory(directory)
      try check(directory)
    } else {
      let file = try TextFile(path)
      name = file.name
      origin = .file(file)
      try check(file)
    }
  }

  private mutating func check(_ file: TextFile) throws {
    var entries = try EntryReader(file, options)
    while let entry = try entries.next() { try note(entry.key) }
    guard entries.hasContent else { throw InputError(.content, "\(name) is empty") }
    if entries.flaggedCount > 0 {
      warnings.append("\(entries.flaggedCount) keys are imported without their Consul flags")
    }
    isPartial = entries.isPartial
    if isPartial {
      warnings.append("\(name) was written with --limit, and lacks keys of its range")
    }
  }

  private mutating func check(_ directory: KeyDirectory) throws {
    guard !directory.isUnfinished else {
      throw InputError(.content, "the export to \(name) has not finished; repeat it")
    }
    guard options.layout == nil, options.lists == nil, options.nulls == nil, options.leased == nil
    else {
      throw InputError(
        .argument,
        "--layout, --leased, --lists and --nulls do not apply to a directory"
      )
    }
    for file in directory.files {
      let key: [UInt8] = options.prefix + KeyFileName.key(of: file)
      guard !key.isEmpty else {
        throw InputError(
          .content,
          "\(directory.text(file)) needs --key-prefix, because its key is empty"
        )
      }
      try note(key)
    }
    for path in directory.ignored {
      ignored[options.prefix + KeyFileName.key(of: path)] = directory.text(path)
    }
    guard let first = directory.ignored.first else { return }
    let more: String = directory.ignored.count > 1 ? " and \(directory.ignored.count - 1) more" : ""
    warnings.append("ignoring the hidden or backup file \(directory.text(first))\(more)")
  }

  private mutating func note(_ key: [UInt8]) throws(InputError) {
    guard hashes.insert(key.hashValue).inserted else {
      throw InputError(.content, "\(name): duplicate key \(KeyText.quoted(key))")
    }
    sharedPrefix = zip(sharedPrefix ?? key, key).prefix { $0 == $1 }.map(\.0)
  }

  /// Whether there are keys, and all of them begin with `prefix`.
  package func isWithin(_ prefix: [UInt8]) -> Bool { sharedPrefix?.starts(with: prefix) ?? false }

  /// Throws unless the source can be the whole content of the prefix.
  package func checkIsComplete(for prefix: [UInt8]) throws(InputError) {
    let quoted: String = KeyText.quoted(prefix)
    guard count > 0 else {
      throw InputError(.content, "\(name) has no keys, so --prune would delete all of \(quoted)")
    }
    guard !isPartial else {
      throw InputError(.content, "--prune needs a file written without --limit")
    }
    guard isWithin(prefix) else {
      throw InputError(
        .content,
        "\(name) has keys outside \(quoted); if its names omit the prefix, use --key-prefix"
      )
    }
  }

  /// Throws if the source lacks the key only because its file is ignored, or a directory above it.
  package func checkIsAbsent(_ key: [UInt8]) throws(InputError) {
    guard !ignored.isEmpty else { return }
    for end in key.indices.filter({ key[$0] == UInt8(ascii: "/") }) + [key.count] {
      guard let path = ignored[Array(key[..<end])] else { continue }
      let wanted: KeyFileName.Path = KeyFileName.path(of: key[options.prefix.count..<end])
      throw InputError(
        .content,
        "--prune would delete \(KeyText.quoted(key)), because \(path) is ignored; to keep the key, "
          + "change that name to \(KeyText.quoted(wanted.last ?? [])), and otherwise remove it"
      )
    }
  }

  /// Calls `body` with the entries, as many at a time as one transaction takes.
  package func forEachBatch(_ body: ([KeyEntry]) async throws -> Void) async throws {
    let next: () throws -> KeyEntry? = try reader()
    var batch: [KeyEntry] = []
    var bytes: Int = 0
    while let entry = try next() {
      batch.append(entry)
      bytes += entry.key.count + entry.value.count
      guard batch.count >= KeyImport.batchKeys || bytes >= KeyImport.batchBytes else { continue }
      try await body(batch)
      batch = []
      bytes = 0
    }
    if !batch.isEmpty { try await body(batch) }
  }

  private func reader() throws -> () throws -> KeyEntry? {
    switch origin {
    case .file(let file):
      var entries = try EntryReader(file, options)
      return { try entries.next() }
    case .directory(let directory):
      var files: ArraySlice<KeyFileName.Path> = directory.files[...]
      return {
        guard let file = files.popFirst() else { return nil }
        let key: [UInt8] = options.prefix + KeyFileName.key(of: file)
        return KeyEntry(key: key, value: try directory.value(at: file))
      }
    }
  }

  func contains(_ key: [UInt8]) -> Bool { hashes.contains(key.hashValue) }
}
