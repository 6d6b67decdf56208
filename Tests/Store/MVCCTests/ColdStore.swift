import Glibc
import MartletBase
import MartletMVCC
import MartletProto
import MartletStorage
import Synchronization
import Testing

/// A page cache that holds only the pages that were prefetched, or all of them.
final class SimulatedPageCache: Sendable {
  struct State {
    var holdsAll = false
    var pages: Set<Int> = []
    var callCount = 0
    var faultCount = 0
  }

  static let pageBytes = 4096
  let state = Mutex(State())

  var calls: PageCacheCalls {
    var calls = PageCacheCalls()
    calls.readCached = { descriptor, buffer, offset in
      let isCached = self.state.withLock {
        $0.callCount += 1
        return $0.holdsAll || $0.pages.contains(offset / Self.pageBytes)
      }
      guard isCached else { return EAGAIN }
      return pread(descriptor, buffer.baseAddress, buffer.count, offset) == buffer.count ? 0 : EIO
    }
    calls.beginReading = { _, part in
      self.state.withLock {
        $0.callCount += 1
        $0.pages.formUnion(part.lowerBound / Self.pageBytes..<part.upperBound / Self.pageBytes)
      }
    }
    calls.majorFaults = {
      self.state.withLock {
        $0.callCount += 1
        return $0.faultCount
      }
    }
    return calls
  }
}

/// A store in a file whose pages are not in the simulated cache. A third of its values each lie in leaves, in overflow
/// pages, and in both. Rewritten keys make the order of the keys differ from that of the file.
final class ColdStore {
  static let keyCount = 300

  let cache = SimulatedPageCache()
  let path: String
  let base: LMDBStorage
  let harness: StoreHarness
  private let directory: String

  init() throws {
    var template = Array("/tmp/martlet-cold-XXXXXX".utf8CString)
    directory = String(cString: try #require(mkdtemp(&template)))
    path = directory + "/store"
    var options = LMDBStorage.Options()
    options.encoding.compresses = false
    options.pageCache = cache.calls
    base = try LMDBStorage(path: path, options: options)
    harness = try StoreHarness(base: base)
    for step in [1, 7, 11] {
      for position in 0..<Self.keyCount {
        let number = position * step % Self.keyCount
        _ = try harness.put(Pb.PutRequest(key: Self.key(number), value: Self.value(number)))
      }
      try harness.flush()
      try harness.compact(harness.store.currentRevision.rawValue)
      try harness.finishCompaction()
    }
    cache.state.withLock { $0 = .init() }
  }

  deinit {
    unlink(path)
    unlink(path + ".owner")
    rmdir(directory)
  }

  static func key(_ number: Int) -> [UInt8] { Array("k\(1000 + number)".utf8) }

  static func value(_ number: Int) -> [UInt8] {
    [UInt8](repeating: UInt8(number % 251), count: [300, 12_000, 10_000][number % 3])
  }

  var cachedBytes: Int { cache.state.withLock { $0.pages.count } * SimulatedPageCache.pageBytes }
}
