import Glibc
import MartletBase
import MartletConfiguration
import MartletFiles
import MartletMemberFiles
import MartletPodRules

/// A pod's data directory, with its file `POD`, and the directories that were set aside next to it. The methods block on the
/// disk.
struct VolumeFiles: Sendable {
  let directory: String

  private var label: RecordFile { RecordFile("\(directory)/POD") }
  private var setAsidePrefix: String { "\(directory).set-aside-" }

  var hasData: Bool { SavedSettings(dataDirectory: directory).hasData }

  /// Throws unless the directory can be renamed within its volume.
  func checkPlace() throws {
    try Files.createDirectories(directory)
    var (own, parent) = (stat(), stat())
    guard lstat(directory, &own) == 0, stat(Files.parent(of: directory), &parent) == 0,
      own.st_mode & S_IFMT == S_IFDIR, own.st_dev == parent.st_dev
    else { throw PodError("--data-dir: \(directory) must be a subdirectory of the volume.") }
  }

  /// Labels the directory if its label is missing or damaged.
  func read() throws(FileError) -> PodVolume {
    if let volume = try readLabelled() { return volume }
    let volume = PodVolume(id: MemberID(.random(in: 1 ... .max)))
    try Files.createDirectories(directory)
    try write(volume)
    return addingContent(to: volume)
  }

  private func readLabelled() throws(FileError) -> PodVolume? {
    guard let fields = try label.readIfIntact(), let id = UInt64(fields["volume"] ?? "", radix: 16),
      let generation = UInt32(fields["generation"] ?? "")
    else { return nil }
    var volume = PodVolume(id: MemberID(id))
    (volume.generation, volume.hasLeft) = (generation, fields["left"] == "true")
    return addingContent(to: volume)
  }

  private func addingContent(to label: PodVolume) -> PodVolume {
    var volume = label
    let identity: DirectoryIdentity? = try? DataDirectory.identity(at: directory)
    (volume.memberID, volume.clusterID, volume.hasData) = (
      identity?.memberID, identity?.clusterID, hasData
    )
    return volume
  }

  func write(_ volume: PodVolume) throws(FileError) {
    try label.write([
      "volume": "\(volume.id)", "generation": "\(volume.generation)", "left": "\(volume.hasLeft)",
    ])
  }

  /// Renames the directory, and returns its new path. Deletes it instead if it has no file of a store or a log.
  func setAside() throws -> String? {
    let lock: OpenFile = try DataDirectory.lock(path: directory)
    defer { lock.close() }
    let own: Set<String> = ["POD", "member", "settings", "first-start", "tls", "admin.yaml"]
    let isWorthless: Bool =
      try Files.list(directory).allSatisfy(own.contains)
      && Files.list("\(directory)/member").map { "\(directory)/member/\($0)" }
        .allSatisfy { $0 == lock.path || (try? Files.list($0)) == [] }
    let target: String = setAsidePrefix + String(UInt32.random(in: 0 ... .max), radix: 16)
    try Files.move(directory, to: target)
    try Files.syncDirectory(Files.parent(of: directory))
    guard isWorthless else { return target }
    Files.removeTree(target)
    return nil
  }

  /// Deletes the set-aside directories that the serving member of `successor` makes redundant. Returns the others.
  func prune(beside successor: PodVolume) throws(FileError) -> [String] {
    let parent: String = Files.parent(of: directory)
    var kept: [String] = []
    for path in try Files.list(parent).map({ "\(parent)/\($0)" })
    where path.hasPrefix(setAsidePrefix) {
      if try VolumeFiles(directory: path).readLabelled()?.isRedundant(beside: successor) == true {
        Files.removeTree(path)
      } else {
        kept.append(path)
      }
    }
    return kept
  }
}
