import Foundation
import MartletEtcdFiles
import MartletOfflineTools
import MartletStorage
import MartletTestSupport
import Synchronization
import Testing

/// Damaged or foreign files are refused with a reason, and leave nothing behind.
@Suite(.tags(.threads))
struct DamageTests {
  private let directory = TemporaryDirectory()

  private func importError(_ bytes: [UInt8], skipsHashCheck: Bool = false) throws -> String? {
    let file = try directory.write(bytes, to: "file")
    defer { try? FileManager.default.removeItem(atPath: file) }
    let target = directory.file("data")
    defer { try? FileManager.default.removeItem(atPath: target) }
    do {
      let source = try SnapshotSource(path: file)
      let own = plan(target) { $0.skipsHashCheck = skipsHashCheck }
      _ = try SnapshotRestore.run(source, own, quiet)
      return nil
    } catch {
      #expect(directory.names == ["file"], "\(error)")
      return "\(error)"
    }
  }

  @Test(arguments: EtcdFile.all)
  func aWrongChecksumIsRefused(file: EtcdFile) throws {
    var bytes = try file.bytes()
    bytes[50_000] ^= 1
    let error = try #require(try importError(bytes))
    #expect(error.contains("expected sha256"), "\(error)")
    // Only a byte of a value or of free space has changed, so the file is accepted without the
    // check.
    _ = try importError(bytes, skipsHashCheck: true)
  }

  @Test(arguments: EtcdFile.all)
  func aMissingChecksumIsRefused(file: EtcdFile) throws {
    let bytes = Array(try file.bytes().dropLast(32))
    let error = try #require(try importError(bytes))
    #expect(error.contains("snapshot missing hash but --skip-hash-check=false"), "\(error)")
    #expect(try importError(bytes, skipsHashCheck: true) == nil)
  }

  @Test func otherFilesAreRefused() throws {
    #expect(try #require(try importError([])).contains("the file is empty"))
    let neither = "not an etcd or Martlet snapshot"
    #expect(try #require(try importError(Array("text".utf8))).contains(neither))
    #expect(throws: MigrationError.self) { try SnapshotSource(path: directory.path) }
    #expect(throws: MigrationError.self) { try SnapshotSource(path: directory.file("absent")) }
  }

  @Test(arguments: EtcdFile.all, [100, 4096, 20_480, 45_056, 90_000])
  func cutShort(file: EtcdFile, length: Int) throws {
    let bytes = Array(try file.bytes()[..<length])
    let unchecked = try #require(try importError(bytes))
    #expect(unchecked.contains("missing hash"), "\(unchecked)")
    let error = try #require(try importError(bytes, skipsHashCheck: true))
    #expect(error.contains("truncated"), "\(error)")
  }

  /// A descriptor that is closed twice takes away the file that another thread has opened in between.
  @Test func aRefusedFileIsClosedOnce() throws {
    let bytes = Array(try EtcdFile.release34.bytes()[..<20_480])
    let source = try SnapshotSource(path: try directory.write(bytes, to: "file"))
    let reasons = Mutex<Set<String>>([])
    DispatchQueue.concurrentPerform(iterations: 50_000) { _ in
      do {
        _ = try source.openBolt()
      } catch {
        reasons.withLock { _ = $0.insert("\(error)") }
      }
    }
    let found = reasons.withLock { $0 }
    #expect(found.count == 1 && found.allSatisfy { $0.contains("truncated") }, "\(found)")
  }

  /// A file with random changes gives a data directory, or an error and nothing on disk.
  @Test(arguments: EtcdFile.all, 0..<3)
  func mutationsEndInADirectoryOrAReason(file: EtcdFile, seed: UInt64) throws {
    let whole = try file.bytes()
    var generator = LinearNumbers(state: seed)
    for _ in 0..<12 {
      var bytes = whole
      for _ in 0..<4 {
        let index = Int(generator.next() % UInt64(file.databaseBytes))
        bytes[index] ^= UInt8(1 + generator.next() % 255)
      }
      _ = try importError(bytes, skipsHashCheck: true)
    }
  }

  /// The same holds for a store file of Martlet with random changes.
  @Test(arguments: 0..<3)
  func mutationsOfOurOwnEndInADirectoryOrAReason(seed: UInt64) throws {
    let data = directory.file("source")
    _ = try SnapshotRestore.run(EtcdFile.release34.source(), plan(data), quiet)
    let file = URL(fileURLWithPath: "\(data)/member/db/store.mdb")
    let whole = [UInt8](try Data(contentsOf: file))
    var generator = LinearNumbers(state: seed)
    for _ in 0..<12 {
      var bytes = whole
      for _ in 0..<4 {
        bytes[Int(generator.next() % UInt64(bytes.count))] ^= UInt8(1 + generator.next() % 255)
      }
      let path = try directory.write(bytes, to: "file")
      let target = directory.file("data")
      defer { try? FileManager.default.removeItem(atPath: target) }
      do {
        let source = try SnapshotSource(path: path)
        _ = try SnapshotRestore.run(source, plan(target) { $0.skipsHashCheck = true }, quiet)
      } catch {
        #expect(directory.names == ["file", "source"], "\(error)")
      }
    }
  }
}

/// A sequence of numbers that depends only on the first state.
private struct LinearNumbers {
  var state: UInt64

  mutating func next() -> UInt64 {
    state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
    return state >> 16
  }
}
