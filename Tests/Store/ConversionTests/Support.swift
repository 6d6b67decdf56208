import Foundation
import MartletBase
import MartletConversion
import MartletCrypto
import MartletFiles
import MartletMemberFiles
import MartletStorage
import Testing

/// An archive in Tests/released whose store has an old format.
struct Sample: CustomStringConvertible {
  let archive: String
  let folder: String
  let version: Int

  static let plain = Sample(archive: "15ff496/member-clean", folder: "clean-dir", version: 1)
  static let checked = Sample(archive: "ed468cf7/member-clean", folder: "clean-dir", version: 2)
  static let encrypted = Sample(
    archive: "2b4167a6/encrypted-and-backup",
    folder: "encrypted",
    version: 2
  )
  static let indexed = Sample(archive: "2b4167a6/indexed", folder: "indexed", version: 3)
  static let small = [plain, checked, encrypted]

  var description: String { archive }
}

/// The metadata and the changes of a store.
struct Content: Equatable, CustomStringConvertible {
  var metadata: [String: Data] = [:]
  var changes: [ChangeRevision: Data] = [:]

  var description: String { "\(metadata.count) metadata records and \(changes.count) changes" }

  init(of store: OldStore) throws {
    try store.forEachMetadata { metadata[$0] = Data($1) }
    try store.forEachChange { changes[$0] = Data([$1.tombstone ? 1 : 0]) + Data($1.bytes) }
  }

  init(of store: LMDBStorage) throws {
    try store.forEachMetadata(prefix: "") { metadata[$0] = Data($1) }
    try store.scanAll { revision, isTombstone, bytes in
      changes[revision] = Data([isTombstone ? 1 : 0]) + Data(bytes)
      return true
    }
  }
}

/// A data directory of an earlier release, without its log. It lives as long as the object.
final class Released {
  let root: String
  let path: String
  private(set) var key: SecretKey?

  var directory: DataDirectory { DataDirectory(viewing: path, logPath: nil) }
  var file: String { directory.databaseFile }

  init(_ sample: Sample) throws {
    root = try Files.createTemporaryDirectory(prefix: "/tmp/martlet-conversion-")
    path = "\(root)/\(sample.folder)"
    let tests = Files.parent(of: Files.parent(of: Files.parent(of: #filePath)))
    let tar = Process()
    tar.executableURL = URL(filePath: "/usr/bin/env")
    tar.arguments = [
      "tar", "-xzf", "\(tests)/released/\(sample.archive).tar.gz", "-C", root, "--no-same-owner",
      "--exclude=log", "--exclude=backup", "--exclude=*.reserve",
    ]
    try tar.run()
    tar.waitUntilExit()
    try #require(tar.terminationStatus == 0)
    guard Files.exists("\(root)/test.key") else { return }
    key = try directory.readDataKey(with: Keyring(path: "\(root)/test.key"))
  }

  deinit { Files.removeTree(root) }

  func conversion() throws -> DirectoryConversion {
    try DirectoryConversion(directory, StoreEncoding(key: key))
  }

  func convert(_ progress: ConversionProgress = { _, _, _ in }) throws {
    var conversion = try conversion()
    try conversion.run(progress)
  }

  /// The content of the store, whichever format it has.
  func content() throws -> Content {
    try OldStore(at: file, dataKey: key, memory: .unlimited).map(Content.init(of:))
      ?? Content(of: LMDBStorage.inspecting(file, key: key))
  }

  /// All names in the directory, with the bytes of the files.
  func files() throws -> [String: Data?] {
    let names = try FileManager.default.subpathsOfDirectory(atPath: path)
    return Dictionary(
      uniqueKeysWithValues: names.map {
        ($0, FileManager.default.contents(atPath: "\(path)/\($0)"))
      }
    )
  }

  func expectConverted(to expected: Content) throws {
    let store = try LMDBStorage.inspecting(file, key: key)
    #expect(try Content(of: store) == expected && store.isEncrypted == (key != nil))
    #expect(directory.identity?.format == 8 && directory.identity?.isEncrypted == (key != nil))
    #expect(try Files.list(directory.databasePath).sorted() == ["store.mdb", "store.mdb.owner"])
    #expect(try conversion().facts.steps().isEmpty)
  }
}

func overwrite(_ path: String, with bytes: Data) throws {
  try bytes.write(to: URL(filePath: path))
}

func bytes(of path: String) throws -> Data { try Data(contentsOf: URL(filePath: path)) }
