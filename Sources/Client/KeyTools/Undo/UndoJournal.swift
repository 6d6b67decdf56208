import Glibc
import MartletBase
import MartletCrypto
import MartletFiles
import MartletProto

/// The writes of an undo that takes several transactions, in a file that only the user can read.
///
/// Those transactions, or any client, may cause the compaction of the revision that the undo returns to. The same undo then
/// continues from this file, which is removed when the undo is complete.
struct UndoJournal: Sendable {
  /// Nil if the user has no home directory.
  private let path: String?

  init(clusterID: UInt64, prefix: [UInt8], revision: Int64, isDeletedOnly: Bool) {
    let scope: [UInt8] = Digest.of(prefix + [isDeletedOnly ? 1 : 0], .sha256)
    let name: String =
      "undo-\(Hex.encode(clusterID))-\(revision)-\(Hex.encode(Array(scope.prefix(8))))"
    func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
    let places: [String?] = [
      variable("XDG_STATE_HOME"), variable("HOME").map { "\($0)/.local/state" },
    ]
    path = places.compactMap(\.self).first { $0.hasPrefix("/") }.map { "\($0)/martlet/\(name)" }
  }

  var exists: Bool { path.map(Files.exists) ?? false }

  /// The saved writes; nil if there is no file.
  func pages() throws(InputError) -> PageFile? {
    guard let path, exists else { return nil }
    return PageFile(try TemporaryFile(reading: path))
  }

  func save(_ plan: UndoPlan) throws(InputError) {
    guard let path else { throw InputError(.argument, "neither XDG_STATE_HOME nor HOME is set") }
    do {
      try Files.createDirectories(Files.parent(of: path), .ifPossible)
      let file = try AtomicFile(path, isExclusive: true)
      var pages: PageFile? = plan.file
      while let page = try pages?.next() { try file.temporary.write(PageFile.bytes(of: page)) }
      try file.temporary.write(PageFile.bytes(of: .init(kvs: plan.lastWrites)))
      try file.commit(.ifPossible)
    } catch {
      throw InputError(.inputOutput, "\(error)")
    }
  }

  func remove() {
    if let path { unlink(path) }
  }
}
