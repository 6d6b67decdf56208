import Foundation
import MartletBoltFile

/// A temporary directory that is removed with the object.
final class TemporaryDirectory {
  let path: String

  init() {
    path = NSTemporaryDirectory() + "/bolt-\(UUID().uuidString)"
    try? FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
  }

  deinit {
    try? FileManager.default.removeItem(atPath: path)
  }

  func file(_ name: String) -> String { "\(path)/\(name)" }

  func write(_ bytes: [UInt8], to name: String) throws -> String {
    try Data(bytes).write(to: URL(fileURLWithPath: file(name)))
    return file(name)
  }
}

/// A snapshot that Debian's etcd 3.4.23 wrote: 413 records with branch pages, an overflow page and
/// freed pages, followed by the SHA-256 of the snapshot.
enum RealFile {
  static let path = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
    .appendingPathComponent("testdata/etcd-3.4.snapshot").path
  static let databaseBytes = 90112
  static let recordCount = 413

  static func bytes() throws -> [UInt8] {
    [UInt8](try Data(contentsOf: URL(fileURLWithPath: path))).prefix(databaseBytes).map { $0 }
  }
}

struct Pair: Equatable {
  var key: [UInt8]
  var value: [UInt8]
}

/// All pairs of a file, by bucket.
func contents(of file: BoltFile) throws -> [String: [Pair]] {
  var all: [String: [Pair]] = [:]
  try file.forEachBucket { name, bucket in
    var pairs: [Pair] = []
    try file.forEach(in: bucket) { pairs.append(Pair(key: Array($0.key), value: Array($0.value))) }
    all[String(decoding: name, as: UTF8.self)] = pairs
  }
  return all
}
