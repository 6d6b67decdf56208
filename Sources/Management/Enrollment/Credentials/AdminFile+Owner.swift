import Glibc
import MartletBase
import MartletConfiguration
import MartletFiles
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletRepair

// Binds an administrator's file to one cluster. The authorities do not, because a restored cluster, a standby and a copy of a
// data directory have the same ones.
extension AdminFile {
  /// Begins the comment with `cluster`.
  static let clusterMark = "# Cluster of that member: "

  /// Names this member's cluster; nil before a joining member's first start.
  var cluster: String? { Self.cluster(at: dataDirectory) ?? clusterToFound }

  private var clusterToFound: String? {
    guard let flags = try? ServerConfiguration(arguments: ["--data-dir=\(dataDirectory)"]),
      flags.managed != nil, flags.initialClusterState == .new,
      let (founders, _) = try? flags.founders(),
      let table = try? MemberTable(founding: founders, token: flags.initialClusterToken)
    else { return nil }
    return "\(table.clusterID)"
  }

  private static func cluster(at directory: String) -> String? {
    guard let identity = try? DataDirectory.identity(at: directory) else { return nil }
    return "\(identity.clusterID)" + (identity.isStandby ? ", standby" : "")
  }

  /// The directory that has written the file, unless that is this member's.
  private var otherDirectory: String? {
    comment(after: Self.directoryMark).flatMap { isOwn($0) ? nil : $0 }
  }

  func isOwn(_ directory: String) -> Bool { Self.isSame(dataDirectory, directory) }

  /// Whether the member in `dataDirectory` was the last to write the file.
  static func isWritten(at path: String, from dataDirectory: String) -> Bool {
    comment(after: directoryMark, in: path).map { isSame($0, dataDirectory) } ?? false
  }

  private static func isSame(_ directory: String, _ otherDirectory: String) -> Bool {
    var one = stat()
    var other = stat()
    return stat(directory, &one) == 0 && stat(otherDirectory, &other) == 0
      && (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino)
  }

  /// A directory keeps its file when it begins a new cluster, as by a promotion.
  var belongsToOtherCluster: Bool {
    guard let other = otherDirectory, let cluster else { return false }
    if let owner = Self.cluster(at: other) ?? comment(after: Self.clusterMark), owner != cluster {
      return true
    }
    guard let ownLineage = runningLineage ?? PlaceRecord(dataDirectory: dataDirectory)?.lineage,
      let otherLineage = PlaceRecord(dataDirectory: other)?.lineage
    else { return false }
    return ownLineage != otherLineage
  }

  /// Whether the file was written from another directory of the same member, which still exists.
  var belongsToOriginal: Bool {
    guard let other = otherDirectory, let own = try? DataDirectory.identity(at: dataDirectory)
    else { return false }
    return (try? DataDirectory.identity(at: other))?.memberID == own.memberID
  }

  func comment(after mark: String) -> String? { Self.comment(after: mark, in: path) }

  private static func comment(after mark: String, in path: String) -> String? {
    let lines = ((try? EditedFile.lenientText(path)) ?? "").split(whereSeparator: \.isNewline)
    return lines.first { $0.hasPrefix(mark) }.map { String($0.dropFirst(mark.count)) }
  }
}
