package import MartletBase
import MartletCrypto
import MartletFiles

/// The member and cluster whose data a directory holds: the content of `member/IDENTITY`. See `FORMAT.md`.
package struct DirectoryIdentity: Hashable, Sendable {
  package let memberID: MemberID
  package let clusterID: ClusterID
  /// The number in the file, which is `formatVersion` once the directory has been converted.
  package internal(set) var format: Int = Self.formatVersion
  /// Whether the member has a data key.
  package private(set) var isEncrypted = false
  /// Whether the data is a copy of another cluster's, which the member follows through a backup.
  package private(set) var isStandby = false

  /// The format that this release writes, and the newest that it reads.
  package static let formatVersion = 8

  private static let encryptedLine = "encrypted"
  private static let standbyLine = "standby"
  static let title = "martlet data directory"
  static let sizeBytesMax = 4096

  package init(memberID: MemberID, clusterID: ClusterID) {
    self.memberID = memberID
    self.clusterID = clusterID
  }

  /// The identity of the same directory with a data key.
  var encrypted: DirectoryIdentity {
    var identity = self
    identity.isEncrypted = true
    return identity
  }

  /// This identity, marked as a standby's.
  package var standby: DirectoryIdentity {
    var identity = self
    identity.isStandby = true
    return identity
  }

  /// The identity of the same directory after its promotion.
  func promoted(to clusterID: ClusterID) -> DirectoryIdentity {
    let identity = DirectoryIdentity(memberID: memberID, clusterID: clusterID)
    return isEncrypted ? identity.encrypted : identity
  }

  /// The file's content.
  package var text: String {
    let body =
      "\(Self.title)\nformat \(format)\nmember \(memberID)\ncluster \(clusterID)\n"
      + (isEncrypted ? "\(Self.encryptedLine)\n" : "")
      + (isStandby ? "\(Self.standbyLine)\n" : "")
    return "\(body)check \(Self.check(body))\n"
  }

  private static func check(_ body: String) -> String {
    Hex.encode(Digest.of(Array(body.utf8), .sha256).prefix(8))
  }

  /// Reads a file's content.
  init(text: String, file: String, directory: String) throws(DataDirectoryError) {
    let damaged = DataDirectoryError.identityDamaged(file: file)
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    guard lines.count >= 3, lines[0] == Self.title, lines[1].hasPrefix("format "),
      let version = Int(lines[1].dropFirst(7)), version > 0
    else { throw damaged }
    guard version <= Self.formatVersion else {
      // The check shows whether only the number is damaged.
      for known in 1...Self.formatVersion {
        let corrected = ([lines[0], "format \(known)"] + lines[2...]).joined(separator: "\n")
        if (try? Self(text: corrected, file: file, directory: directory)) != nil { throw damaged }
      }
      throw .newerFormat(version, directory: directory)
    }
    guard lines.count >= 6, lines[2].hasPrefix("member "),
      lines[3].hasPrefix("cluster "), let memberID = UInt64(lines[2].dropFirst(7), radix: 16),
      let clusterID = UInt64(lines[3].dropFirst(8), radix: 16), memberID != 0
    else { throw damaged }
    self.init(memberID: MemberID(memberID), clusterID: ClusterID(clusterID))
    format = version
    isEncrypted = lines[4] == Self.encryptedLine
    isStandby = lines[4...5].contains { $0 == Self.standbyLine }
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
