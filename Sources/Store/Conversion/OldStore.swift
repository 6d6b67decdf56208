package import MartletBase
package import MartletCrypto
package import MartletStorage

/// Reads a store's file of format 1, 2 or 3, and verifies all that its format allows. It changes nothing. `README.md` describes the formats.
///
/// Its methods throw `StorageError`, and what their visitors throw.
package final class OldStore {
  package let version: Int
  package var path: String { file.path }
  let memory: MemoryPlan
  private let file: RawFile
  /// Nil in format 1, whose records are stored as they are.
  private let opener: RecordOpener?
  /// Nil in format 1.
  private var summary: OldSummary?
  /// The changes from this revision on belong to an unfinished flush, and are not part of the store.
  private var end: ChangeRevision?
  private var namedBytes: Int = 0

  private static let metadataPrefix = UInt8(ascii: "m")

  /// Nil unless the file has an old format. If its format cannot be read, the usual opening reports the reason.
  package init?(at path: String, dataKey: SecretKey?, memory: MemoryPlan) throws {
    guard let file = try? RawFile(path: path, memory: memory),
      let version = try? file.formatVersion(),
      version < LMDBStorage.formatVersion
    else { return nil }
    self.file = file
    self.memory = memory
    self.version = version
    opener = version == 1 ? nil : try file.makeOpener(dataKey: dataKey)
    try readNamedKeys()
  }

  /// The size of the records, for the estimate of a copy's.
  package var size: OldStoreSize {
    guard let summary else {
      return OldStoreSize(storedBytes: file.bytesOccupied, plainBytes: file.bytesOccupied)
    }
    return OldStoreSize(
      storedBytes: summary.storedSpace + namedBytes,
      plainBytes: summary.plainSpace + namedBytes
    )
  }

  package func metadata(_ name: String) throws -> [UInt8]? {
    let key: [UInt8] = [Self.metadataPrefix] + name.utf8
    return try file.value(of: key).map { value in
      try key.withUnsafeBytes { key in
        try value.withUnsafeBytes { [UInt8](try content(of: $0, key: key)) }
      }
    }
  }

  /// Visits the metadata in ascending order of the names.
  package func forEachMetadata(
    _ visit: (_ name: String, _ value: UnsafeRawBufferPointer) throws -> Void
  ) throws {
    try file.forEachNamedKey { key, value in
      guard key.first == Self.metadataPrefix else { return }
      let name: Slice<UnsafeRawBufferPointer> = key.dropFirst()
      guard !name.isEmpty, name.allSatisfy({ $0 < 0x80 }) else {
        throw damaged("a metadata record has an invalid name")
      }
      try visit(String(decoding: name, as: UTF8.self), content(of: value, key: key))
    }
  }

  /// Visits the changes in ascending order. Only its return shows that none is missing.
  package func forEachChange(_ visit: (ChangeRevision, RevisionValue) throws -> Void) throws {
    var digest: UInt64 = 0
    var record = ByteWriter()
    var current: ChangeRevision?
    func finishRecord() throws {
      guard let revision = current else { return }
      let value: RevisionValue = try self.value(of: record.bytes, at: revision)
      if revision < end ?? .last { try visit(revision, value) }
      record.removeAll()
    }
    try file.forEachPiece { revision, number, key, piece in
      if number == 0 {
        try finishRecord()
      } else if opener == nil {
        throw damaged("revision \(revision) is malformed")
      }
      current = revision
      record.append(piece)
      digest &+= OldSummary.term(key: key, piece: piece)
    }
    try finishRecord()
    guard digest == summary?.revisionDigest ?? digest else {
      throw damaged("its revisions are not those that were written")
    }
  }

  /// Reads and verifies all records.
  package func verify() throws {
    try forEachMetadata { _, _ in }
    try forEachChange { _, _ in }
  }

  /// Reads the dictionaries, the summary and the mark of an unfinished flush, and verifies that no metadata is missing.
  private func readNamedKeys() throws {
    var digest: UInt64 = 0
    try file.forEachNamedKey { key, value in
      switch (Unicode.Scalar(key[0]), key.count, opener) {
      case ("x", _, .some): return
      case ("s", 1, .some):
        summary = OldSummary(decoding: try content(of: value, key: key))
        return
      case ("d", 3, let opener?):
        guard opener.addDictionary([UInt8](try content(of: value, key: key))) else {
          throw damaged("a dictionary is invalid")
        }
      case ("u", 1, _):
        guard let first = RawFile.revision(in: try content(of: value, key: key)), first.main > 0
        else { throw damaged("the mark of an unfinished flush is malformed") }
        end = first
      case ("f", 1, _), ("m", _, _): break
      default: throw damaged("a key is malformed or out of order")
      }
      digest &+= OldSummary.term(key: key, value: value)
      namedBytes += key.count + value.count
    }
    guard opener != nil else { return }
    guard let summary else { throw damaged("its summary is missing") }
    guard digest == summary.namedDigest else { throw damaged("metadata is missing or outdated") }
  }

  private func content(
    of record: UnsafeRawBufferPointer,
    key: UnsafeRawBufferPointer
  ) throws(StorageError) -> UnsafeRawBufferPointer {
    guard let opener else { return record }
    guard let content = opener.content(of: record, key: key) else {
      let name = String(decoding: key, as: UTF8.self)
      throw damaged("the record \(name.debugDescription) has a wrong checksum")
    }
    return content
  }

  private func value(
    of record: UnsafeRawBufferPointer,
    at revision: ChangeRevision
  ) throws(StorageError) -> RevisionValue {
    if let opener {
      guard let value = opener.value(of: record, at: revision) else {
        throw damaged("revision \(revision) has a wrong checksum")
      }
      return value
    }
    guard let flags = record.first, flags <= 1 else {
      throw damaged("revision \(revision) is malformed")
    }
    let pair = UnsafeRawBufferPointer(rebasing: record[1...])
    return RevisionValue(bytes: pair, tombstone: flags == 1)
  }

  private func damaged(_ reason: String) -> StorageError { .corrupt(path: path, reason: reason) }
}
