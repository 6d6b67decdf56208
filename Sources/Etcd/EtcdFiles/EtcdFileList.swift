import Glibc
import MartletFiles
import MartletMVCC
import MartletMemberFiles

/// Fingerprints of the files in which etcd keeps its state: its database, its snapshots and its write-ahead log.
///
/// As text, each file is a line with its size, the CRC-32C of its content, and its modification time. Names are left
/// out, so that files may be renamed or removed.
struct EtcdFileList {
  private struct Fingerprint {
    var sizeBytes: Int
    var checksum: UInt32
    var modified: Substring
  }

  private var fingerprints: [Fingerprint] = []

  /// The paths of etcd's files in a data directory and in the directory of its log.
  static func paths(in path: String, logPath: String?) throws(DataDirectoryError) -> [String] {
    try files(in: path, logPath: logPath) { name, file in
      [".wal", ".snap", ".snap.db"].contains(where: { name.hasSuffix($0) })
        || (file == DataDirectory.etcdDatabase(path: path)
          && !DataDirectory.lacksEtcdDatabase(path: path))
        || file == DataDirectory.retiredEtcdDatabase(path: path)
    }
  }

  /// The files that etcd no longer reads, but that have its data: damaged logs and snapshots, and the remains of an
  /// interrupted defragmentation or transfer of a snapshot.
  static func leftovers(in path: String, logPath: String?) throws(DataDirectoryError) -> [String] {
    try files(in: path, logPath: logPath) { name, file in
      name.hasSuffix(".wal.broken") || name.hasSuffix(".snap.broken")
        || ["db.tmp", "tmp"].contains { file.hasPrefix("\(path)/member/snap/\($0)") }
    }
  }

  private static func files(
    in path: String,
    logPath: String?,
    where isWanted: (_ name: String, _ file: String) -> Bool
  ) throws(DataDirectoryError) -> [String] {
    var paths: [String] = []
    let wal = path + "/member/wal"
    for directory in Set([path + "/member/snap", wal, logPath ?? wal]) {
      let names: [String]
      do {
        names = try Files.list(directory)
      } catch {
        if error.isMissing { continue }
        throw DataDirectoryError(error)
      }
      for name in names {
        let file = "\(directory)/\(name)"
        if isWanted(name, file) { paths.append(file) }
      }
    }
    return paths.sorted()
  }

  init(of paths: [String]) throws(DataDirectoryError) {
    for path in paths {
      let (size, modified) = try Self.status(of: path)
      let checksum = try Self.checksum(of: path)
      fingerprints.append(Fingerprint(sizeBytes: size, checksum: checksum, modified: modified))
    }
  }

  /// Reads what `text` returned.
  init?(text: Substring) {
    for line in text.split(separator: "\n") {
      let words = line.split(separator: " ")
      guard words.count == 3, let size = Int(words[0]), let checksum = UInt32(words[1]) else {
        return nil
      }
      fingerprints.append(Fingerprint(sizeBytes: size, checksum: checksum, modified: words[2]))
    }
  }

  var text: String {
    fingerprints.map { "\($0.sizeBytes) \($0.checksum) \($0.modified)\n" }.joined()
  }

  /// Whether a file is one of the list. Its content is read only if its modification time has changed, as by a copy.
  func contains(_ path: String) throws(DataDirectoryError) -> Bool {
    let (size, modified) = try Self.status(of: path)
    let candidates = fingerprints.filter { $0.sizeBytes == size }
    if candidates.isEmpty { return false }
    if candidates.contains(where: { $0.modified == modified }) { return true }
    let checksum = try Self.checksum(of: path)
    return candidates.contains { $0.checksum == checksum }
  }

  private static func status(of path: String) throws(DataDirectoryError) -> (Int, Substring) {
    var status = stat()
    guard stat(path, &status) == 0 else { throw .failed(file: path, errno) }
    return (Int(status.st_size), "\(status.st_mtim.tv_sec):\(status.st_mtim.tv_nsec)")
  }

  private static func checksum(of path: String) throws(DataDirectoryError) -> UInt32 {
    let file = try DataDirectoryError.wrapping(OpenFile(reading: path))
    var checksum: UInt32 = 0
    while true {
      let chunk = try DataDirectoryError.wrapping(file.read(bytesMax: 1 << 20))
      if chunk.isEmpty { return checksum }
      checksum = chunk.withUnsafeBytes { Checksum.add($0, to: checksum) }
    }
  }
}
