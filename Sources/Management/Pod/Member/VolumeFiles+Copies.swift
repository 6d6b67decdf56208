import MartletBase
import MartletEtcdFiles
import MartletFiles
import MartletInternalProto
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletPodRules
import MartletProto
import MartletRepair
import MartletReplica

// Recognizing a copy, and replacing it by a cluster of its own.
extension VolumeFiles {
  /// The directory must not be in use.
  func tables() throws -> ReplicatedTables {
    try StoppedMember.tables(in: directory, keyring: keyring)
  }

  /// The place of a directory whose label has none, such as etcd's. Nil while its member list
  /// cannot be read, and so cannot lead a member anywhere either.
  func origin(isInUse: Bool) -> PodPlace? {
    guard hasData else { return isInUse ? nil : place }
    func host(_ member: Member) -> String? {
      member.peerURLs.first.flatMap { try? ServerURL($0).host }
    }
    let known = KnownMembers(dataDirectory: directory)
    let members: [Member]? =
      known?.table.members
      ?? (isInUse ? nil : try? StoppedMember.members(in: directory, keyring: keyring))
    return place.origin(
      ofDataListing: members?.compactMap(host) ?? [],
      ownHost: known.flatMap { $0.table[$0.memberID] }.flatMap(host)
    )
  }

  /// In a copy, the administrator's file would make martletctl act on the original.
  func hideAdminFile(_ isHidden: Bool) throws(FileError) {
    let usual = "\(directory)/admin.yaml"
    let hidden = "\(directory)/admin.yaml.original"
    let (source, target) = isHidden ? (usual, hidden) : (hidden, usual)
    if Files.exists(source) { try Files.move(source, to: target) }
  }

  /// See `PodAction.replaceCopy`. Returns the copy's new path.
  func replace(_ copy: PodVolume) throws -> String? {
    var volume = PodVolume(id: copy.id)
    volume.originalBackup = try staged.tables().backup?.url ?? copy.originalBackup
    try staged.write(volume)
    let path: String? = try setAside()
    try finishReplacement()
    return path
  }

  /// The second rename of `replace`, which a crash may have prevented.
  func finishReplacement() throws(FileError) {
    guard !Files.isTaken(directory), staged.label.exists else { return }
    try Files.move(staged.directory, to: directory)
    try Files.syncDirectory(Files.parent(of: directory))
  }
}
