package import MartletBase
import MartletCrypto
import MartletFiles

/// The member and cluster whose data a directory holds. They are stored in a file of five lines, each ended
/// by a line feed:
///
///     martlet data directory
///     format 1
///     member 8e9e05c52164694d
///     cluster cdf818194e3a8c32
///     check 0123456789abcdef
///
/// The check is the first 16 hex digits of SHA-256 over the lines before it, including their line feeds. In a
/// newer format, only the first two lines must have this form.
///
/// The format is the highest feature level that the log or the store may contain, so that a release which does not support
/// that level refuses the directory. This file is the same in all formats.
package struct DirectoryIdentity: Hashable, Sendable {
  package let memberID: MemberID
  package let clusterID: ClusterID
  package let format: Int

  /// The newest format that this release reads.
  package static let formatVersion = 3

  static let title = "martlet data directory"
  static let sizeBytesMax = 4096

  package init(memberID: MemberID, clusterID: ClusterID, format: Int = 1) {
    self.format = format
    self.memberID = memberID
    self.clusterID = clusterID
  }

  /// The file's content.
  package var text: String {
    let body =
      "\(Self.title)\nformat \(format)\nmember \(memberID)\ncluster \(clusterID)\n"
    return "\(body)check \(Self.check(body))\n"
  }

  private static func check(_ body: String) -> String {
    Digest.of(Array(body.utf8), .sha256).prefix(8).map { byte in
      let digits = String(byte, radix: 16)
      return byte < 16 ? "0\(digits)" : digits
    }.joined()
  }

  /// Reads a file's content.
  init(text: String, file: String, directory: String) throws(DataDirectoryError) {
    let damaged = DataDirectoryError.identityDamaged(file: file)
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    guard lines.count >= 3, lines[0] == Self.title, lines[1].hasPrefix("format "),
      let version = Int(lines[1].dropFirst(7)), version > 0
    else { throw damaged }
    guard version <= Self.formatVersion else {
      throw .newerFormat(version, directory: directory)
    }
    guard lines.count == 6, lines[5].isEmpty, lines[2].hasPrefix("member "),
      lines[3].hasPrefix("cluster "), let memberID = UInt64(lines[2].dropFirst(7), radix: 16),
      let clusterID = UInt64(lines[3].dropFirst(8), radix: 16), memberID != 0
    else { throw damaged }
    self.init(memberID: MemberID(memberID), clusterID: ClusterID(clusterID), format: version)
    guard self.text == text else { throw damaged }
  }

  /// Reads the file, or returns nil when there is none.
  static func read(
    _ file: String,
    directory: String
  ) throws(DataDirectoryError) -> DirectoryIdentity? {
    let bytes = try DataDirectoryError.wrapping(Files.read(file, bytesMax: sizeBytesMax))
    guard let bytes else { return nil }
    guard let text = String(validating: bytes, as: UTF8.self) else {
      throw .identityDamaged(file: file)
    }
    return try DirectoryIdentity(text: text, file: file, directory: directory)
  }
}
