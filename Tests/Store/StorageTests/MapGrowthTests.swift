import Glibc
import MartletBase
import MartletStorage
import MartletTestSupport
import Synchronization
import Testing

/// What happens when a file grows beyond its memory map and has to be mapped again.
@Suite(.optimizedBuild, .tags(.threads))
struct MapGrowthTests {
  private let directory = TemporaryDirectory()

  private func options(mapBytes: Int = 16 << 20) -> LMDBStorage.Options {
    var options = LMDBStorage.Options()
    options.mapBytes = mapBytes
    // The values are no pairs, so an index would repeat them.
    options.indexedBytesMin = .max
    return options
  }

  /// Commits one revision of a megabyte each in a single transaction.
  private static func commit(_ mains: Range<Int64>, to base: LMDBStorage) throws {
    let store = TieredStorage(over: base)
    for main in mains {
      let revision = ChangeRevision(main: main, sub: 0)
      store.append(revision, Record(tombstone: false, bytes: testValue(revision, length: 1 << 20)))
    }
    try store.flush()
  }

  private static func isReadable(_ main: Int64, in base: LMDBStorage) throws -> Bool {
    var count = 0
    let revision = ChangeRevision(main: main, sub: 0)
    try base.scan(from: revision, through: revision) { _, _, _ in
      count += 1
      return true
    }
    return count == 1
  }

  @Test("others can read while the writer waits for a long reader", .timeLimit(.minutes(20)))
  func readersGoOn() throws {
    let base = try LMDBStorage(path: directory.file("db"), options: options())
    defer { base.close() }
    try Self.commit(0..<8, to: base)
    let store = TieredStorage(over: base)
    // Only one thread at a time uses the reader.
    nonisolated(unsafe) let long = store.makeReader()
    long.begin()
    #expect(try long.record(of: ChangeRevision(main: 3, sub: 0)) != nil)
    // The export is cancelled when the new map is there.
    let export = try LMDBExport(of: base)
    defer { export.end() }
    let isWritten = Atomic<Bool>(false)
    runThreads([
      {
        #expect(throws: Never.self) { try Self.commit(100..<120, to: base) }
        isWritten.store(true, ordering: .sequentiallyConsistent)
      },
      {
        while !isCancelled(export) { usleep(1000) }
        let readable = (0..<100).count { _ in (try? Self.isReadable(5, in: base)) == true }
        #expect(readable == 100)
        let wasWritten = isWritten.load(ordering: .sequentiallyConsistent)
        #expect(!wasWritten)
        long.end()
      },
    ])
    #expect(try Self.isReadable(119, in: base))
  }

  @Test("when the file cannot be opened anew, readers keep what they have, and it is tried again")
  func failedGrowth() throws {
    let path = directory.file("db")
    let base = try LMDBStorage(path: path, options: options())
    defer { base.close() }
    try Self.commit(0..<8, to: base)
    // A directory takes the name of the store's file.
    try #require(rename(path, path + ".aside") == 0 && mkdir(path, 0o700) == 0)
    for _ in 0..<3 {
      #expect(throws: StorageError.self) { try Self.commit(100..<120, to: base) }
      #expect(try Self.isReadable(7, in: base))
    }
    try #require(rmdir(path) == 0 && rename(path + ".aside", path) == 0)
    try Self.commit(100..<120, to: base)
    #expect(try Self.isReadable(119, in: base))
  }

  // Exit tests cannot capture values in earlier versions.
  #if compiler(>=6.3)
  @Test(
    "a reader may wait for one who comes while there is no room for two maps",
    .timeLimit(.minutes(20))
  )
  func readersBesideOneMap() async throws {
    let path = directory.file("db")
    await #expect(processExitsWith: .success) { [path = path as String] in
      let base = try LMDBStorage(path: path, options: MapGrowthTests().options(mapBytes: 64 << 20))
      try MapGrowthTests.commit(0..<8, to: base)
      let store = TieredStorage(over: base)
      // Only one thread at a time uses the reader.
      nonisolated(unsafe) let long = store.makeReader()
      long.begin()
      _ = try long.record(of: ChangeRevision(main: 3, sub: 0))
      let export = try LMDBExport(of: base)
      // A quarter of the address space must stay free. So there is room for 64 MB more, but a
      // larger map needs 80 MB.
      limitAddressSpace { ($0 + (64 << 20)) / 3 * 4 }
      AddressSpace.shareHeaps()
      runThreads([
        {
          for main in stride(from: Int64(100), to: 180, by: 4) {
            do {
              try MapGrowthTests.commit(main..<main + 4, to: base)
            } catch {
              preconditionFailure("\(error)")
            }
          }
        },
        {
          while !isCancelled(export) { usleep(1000) }
          let isReadable = try? MapGrowthTests.isReadable(5, in: base)
          precondition(isReadable == true)
          long.end()
        },
      ])
      let isReadable = try MapGrowthTests.isReadable(179, in: base)
      precondition(isReadable)
      export.end()
      base.close()
    }
  }

  @Test(
    "where address space is limited a map leaves room, grows while it can, and then says why not"
  )
  func limitedAddressSpace() async throws {
    let path = directory.file("db")
    await #expect(processExitsWith: .success) { [path = path as String] in
      limitAddressSpace { $0 + (256 << 20) }
      let options = MapGrowthTests().options(mapBytes: LMDBStorage.Options().mapBytes)
      let base = try LMDBStorage(path: path, options: options)
      // Room for the stack of a thread, for instance, must be left.
      let stack = mmap(nil, 64 << 20, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
      precondition(stack != MAP_FAILED)
      munmap(stack, 64 << 20)
      var main: Int64 = 0
      var failure: StorageError?
      while failure == nil, main < 400 {
        do {
          try MapGrowthTests.commit(main..<main + 8, to: base)
          main += 8
        } catch let error as StorageError {
          failure = error
        }
      }
      precondition(main > 64 && main < 256, "\(main) MB")
      precondition("\(failure.map(\.description) ?? "")".contains("ulimit -v"))
      let isReadable = try MapGrowthTests.isReadable(main - 1, in: base)
      precondition(isReadable)
      base.close()
    }
  }
  #endif
}

/// Limits the process's address space to the number of bytes that `bytes` returns for those in use.
private func limitAddressSpace(_ bytes: (_ used: rlim_t) -> rlim_t) {
  var text = [UInt8](repeating: 0, count: 64)
  let statm = open("/proc/self/statm", O_RDONLY)
  defer { close(statm) }
  let count = read(statm, &text, text.count)
  let pages = String(decoding: text.prefix(max(count, 0)), as: UTF8.self).prefix { $0 != " " }
  let used = (rlim_t(pages) ?? 0) * rlim_t(getpagesize())
  var limit = rlimit(rlim_cur: bytes(used), rlim_max: rlim_t.max)
  precondition(setrlimit(__rlimit_resource_t(RLIMIT_AS.rawValue), &limit) == 0)
}

/// Whether the transaction of an export has been cancelled.
private func isCancelled(_ export: LMDBExport) -> Bool {
  do throws(StorageError) {
    _ = try export.metadata("x")
    return false
  } catch {
    return error == .cancelled
  }
}
