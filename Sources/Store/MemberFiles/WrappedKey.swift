import Glibc
import MartletCrypto
import MartletFiles

/// A data key that is encrypted with the operator's key: the content of `member/DATA-KEY`. See `FORMAT.md`.
struct WrappedKey {
  private let record: [UInt8]
  /// Whether the file that it was read from has a damaged copy or damaged padding.
  private(set) var needsRepair = false

  static let fileName = "DATA-KEY"

  private static let magic = Array("MRTLKEY1".utf8)
  private static let headerBytes = magic.count + 8
  private static let sealedBytes = SecretKey.byteCount + Cipher.overheadBytes
  private static let checkBytes = 8
  private static let recordBytes = headerBytes + sealedBytes + checkBytes
  /// Each copy has a page of its own.
  private static let pageBytes = 4096

  init(_ dataKey: SecretKey, by key: SecretKey) {
    let header = Self.magic + Self.fingerprint(of: dataKey)
    let sealed = Self.cipher(key).seal(dataKey.bytes, boundTo: header)
    record = header + sealed + Self.check(header + sealed)
  }

  private init(record: [UInt8], needsRepair: Bool) {
    self.record = record
    self.needsRepair = needsRepair
  }

  /// Throws `dataKeyMissing`, `dataKeyDamaged` if neither copy is intact, or `failed`.
  static func read(_ path: String) throws(DataDirectoryError) -> WrappedKey {
    guard Files.isTaken(path) else { throw .dataKeyMissing(file: path) }
    let file = try DataDirectoryError.wrapping(OpenFile(reading: path))
    var pages: [[UInt8]] = []
    var failure: FileError?
    for offset in [0, pageBytes] {
      do {
        pages.append(try file.read(bytesMax: pageBytes, at: offset))
      } catch {
        failure = error
      }
    }
    for page in pages where page.count >= recordBytes {
      let record = Array(page.prefix(recordBytes))
      guard record.starts(with: magic),
        check(record.dropLast(checkBytes)).elementsEqual(record.suffix(checkBytes))
      else { continue }
      return WrappedKey(record: record, needsRepair: pages != [padded(record), padded(record)])
    }
    throw failure.map { DataDirectoryError($0) } ?? .dataKeyDamaged(file: path)
  }

  /// Replaces the file atomically and durably. It gets the owner of the old file, or else of its directory.
  func write(to path: String) throws(DataDirectoryError) {
    do throws(FileError) {
      let file = try AtomicFile(path, isExclusive: true)
      if geteuid() == 0 {
        try file.temporary.takeOwner(of: Files.exists(path) ? path : Files.parent(of: path))
      }
      try file.temporary.write(Self.padded(record) + Self.padded(record))
      try file.commit()
    } catch {
      throw DataDirectoryError(error)
    }
  }

  /// The data key; nil if it was wrapped by another key.
  func unwrapped(by key: SecretKey) -> SecretKey? {
    let header = Array(record.prefix(Self.headerBytes))
    let sealed = Array(record.dropFirst(Self.headerBytes).prefix(Self.sealedBytes))
    return Self.cipher(key).open(sealed, boundTo: header).flatMap { SecretKey($0) }
  }

  func contains(_ dataKey: SecretKey) -> Bool {
    record.prefix(Self.headerBytes).suffix(8).elementsEqual(Self.fingerprint(of: dataKey))
  }

  /// Runs `body` while no other process changes the file at `path`. The lock is on the directory, because the member
  /// holds `LOCK` for as long as it runs.
  static func exclusively<Value>(
    _ path: String,
    _ body: () throws(DataDirectoryError) -> Value
  ) throws(DataDirectoryError) -> Value {
    let directory = try DataDirectoryError.wrapping(OpenFile(reading: Files.parent(of: path)))
    defer { directory.close() }
    try DataDirectoryError.wrapping(directory.waitForLock())
    return try body()
  }

  private static func cipher(_ key: SecretKey) -> Cipher { Cipher(key.derived(for: "key wrap")) }

  private static func fingerprint(of key: SecretKey) -> [UInt8] {
    withUnsafeBytes(of: key.fingerprint.littleEndian) { Array($0) }
  }

  private static func check(_ bytes: some Sequence<UInt8>) -> [UInt8] {
    Array(Digest.of(Array(bytes), .sha256).prefix(checkBytes))
  }

  private static func padded(_ record: [UInt8]) -> [UInt8] {
    record + [UInt8](repeating: 0, count: pageBytes - record.count)
  }
}
