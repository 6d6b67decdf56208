import Foundation
import MartletBase
import MartletConversion
import MartletCrypto
import MartletFiles
import MartletMemberFiles
import MartletStorage
import MartletTestSupport
import Testing

/// The conversion of the directories in Tests/released. The Python tests compare their keys with the recorded ones.
@Suite struct DirectoryConversionTests {
  private struct Cancellation: Error {}

  @Test(arguments: Sample.small) func everyRecordIsKept(sample: Sample) throws {
    let released = try Released(sample)
    let expected = try released.content()
    #expect(expected.changes.count > 100 && expected.metadata["replica.members"] != nil)
    #expect(try released.conversion().oldStoreVersion == sample.version)
    #expect(throws: StorageError.formatOlder(path: released.file, found: UInt32(sample.version))) {
      try LMDBStorage.inspecting(released.file, key: released.key)
    }
    let estimate = try #require(released.conversion().facts.neededBytes)
    var ended: Set<String> = []
    try released.convert { phase, done, total in if done == total { ended.insert(phase) } }
    #expect(ended == ["converting", "comparing"])
    try released.expectConverted(to: expected)
    #expect(try bytes(of: released.file).count <= estimate)
  }

  @Test(.optimizedBuild) func aLargeStoreGetsItsIndex() throws {
    let released = try Released(.indexed)
    let expected = try released.content()
    #expect(try released.conversion().oldStoreVersion == 3)
    try released.convert()
    try released.expectConverted(to: expected)
    #expect(try LMDBStorage.inspecting(released.file, key: nil).indexBytes > 0)
  }

  /// The directory has a hard link without a marker, as a copy of it has.
  @Test(arguments: Sample.small, 1...5)
  func itContinuesAfterEveryStep(sample: Sample, doneCount: Int) throws {
    let released = try Released(sample)
    let second = DataDirectory.etcdDatabase(path: released.path)
    try Files.createDirectories(Files.parent(of: second))
    unlink(second)
    try #require(link(released.file, second) == 0)
    let expected = try released.content()
    var conversion = try released.conversion()
    let steps = try conversion.facts.steps()
    #expect(steps == [.copy, .verify, .raiseIdentity, .replaceStore, .relink])
    for step in steps.prefix(doneCount) { try conversion.perform(step) { _, _, _ in } }
    #expect(try released.content() == expected)
    #expect(
      try released.conversion().oldStoreVersion != nil || released.directory.identity?.format == 8
    )
    let storeLink = StoreLink(dataDirectory: released.path)
    #expect(try storeLink.storeFile() == released.file)
    try released.convert()
    try released.expectConverted(to: expected)
    // A start does this after it has opened the store.
    if doneCount == 4 { try storeLink.create() }
    #expect(try bytes(of: second) == bytes(of: released.file))
  }

  @Test(arguments: 1...4) func aCancellationChangesNothing(reportCount: Int) throws {
    let released = try Released(.checked)
    let before = try released.files()
    var count = 0
    #expect(throws: Cancellation.self) {
      try released.convert { _, _, _ in
        count += 1
        if count == reportCount { throw Cancellation() }
      }
    }
    #expect(try released.files() == before)
  }

  @Test(arguments: [false, true]) func aWrongCopyIsNotDamageAndChangesNothing(isIntact: Bool) throws
  {
    let released = try Released(.plain)
    let before = try released.files()
    let copy = "\(released.directory.databasePath)/conversion/store.mdb"
    let error = #expect(throws: StorageError.self) {
      try released.convert { phase, done, _ in
        guard phase == "comparing", done == 0 else { return }
        guard isIntact else { return try overwrite(copy, with: bytes(of: copy).prefix(20_000)) }
        let store = try LMDBStorage(path: copy)
        try store.commit(RevisionBatch(metadata: [("replica.members", nil)]))
        store.close()
      }
    }
    #expect(error?.isDamage == false)
    #expect(error?.description.contains(isIntact ? "differs" : "the copy is damaged") == true)
    #expect(try released.files() == before)
  }

  @Test(arguments: [nil, SecretKey.random()]) func aWrongKeyChangesNothing(key: SecretKey?) throws {
    let released = try Released(.encrypted)
    let before = try released.files()
    #expect(throws: StorageError.keyRequired(path: released.file)) {
      try DirectoryConversion(released.directory, StoreEncoding(key: key))
    }
    #expect(try released.files() == before)
  }

  // Exit tests cannot capture values in earlier versions.
  #if compiler(>=6.3)
  /// A limit on the size of files is reported like a full disk, unless it cuts a write of LMDB short.
  @Test(arguments: [4096, 8192, 16_384]) func aFullDiskChangesNothing(limit: Int) async throws {
    let released = try Released(.plain)
    let before = try released.files()
    await #expect(processExitsWith: .success) {
      [path = released.path as String, limit = limit as Int] in
      signal(SIGXFSZ, SIG_IGN)
      var size = rlimit(rlim_cur: rlim_t(limit), rlim_max: rlim_t(limit))
      setrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &size)
      var conversion = try DirectoryConversion(
        DataDirectory(viewing: path, logPath: nil),
        StoreEncoding(compresses: false)
      )
      do {
        try conversion.run { _, _, _ in }
      } catch let shortage as SpaceShortage {
        exit(shortage.description.hasSuffix("check the quotas") ? 0 : 1)
      }
      exit(2)
    }
    #expect(try released.files() == before)
  }
  #endif

  @Test(arguments: Sample.small) func aReaderLeavesTheDirectoryAsItIs(sample: Sample) throws {
    let released = try Released(sample)
    let before = try released.files()
    let store = try LMDBStorage.inspectingAnyFormat(
      released.file,
      key: released.key,
      scratchIn: released.directory.databasePath
    ) { _, _, _ in }
    #expect(
      try Content(of: store) == released.content() && store.isEncrypted == (released.key != nil)
    )
    #expect(try released.files() == before)
  }

  /// Format 1 has no checksums, so a changed byte may change a record. It must not lose one.
  @Test(.optimizedBuild, arguments: Sample.small)
  func damageIsHarmlessOrReported(sample: Sample) throws {
    let released = try Released(sample)
    let expected = try released.content()
    let original = try bytes(of: released.file)
    var generator = SeededGenerator(seed: 7)
    var reportCount = 0
    for round in 0..<150 {
      var damaged = original
      // Without the two headers: LMDB uses the older one if the newer one's number is lowered.
      let page = Int.random(in: 2..<original.count / 4096, using: &generator) * 4096
      switch round % 10 {
      case 0: damaged = original.prefix(page)
      case 1: damaged.resetBytes(in: page..<page + 4096)
      default:
        let offset = Int.random(in: 0..<(round % 2 == 0 ? 64 : 4096), using: &generator)
        damaged[page + offset] ^= 1 << UInt8.random(in: 0..<8, using: &generator)
      }
      try overwrite(released.file, with: damaged)
      do {
        try released.convert()
        let found = try released.content()
        #expect(found == expected || sample.version == 1, "round \(round)")
        #expect(found.description == expected.description, "round \(round)")
      } catch let error as StorageError {
        reportCount += 1
        #expect(error.isDamage, "round \(round): \(error)")
        #expect(try bytes(of: released.file) == damaged)
      }
    }
    #expect(reportCount > 10)
  }
}
