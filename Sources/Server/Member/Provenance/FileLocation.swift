import Glibc
import MartletCrypto
import MartletFiles
import MartletMemberFiles

/// Where a data directory physically is, by properties that are not copied along. A copy of the files has another inode, and a
/// clone of the disk is another device or is in another machine.
struct FileLocation: Equatable, Sendable {
  /// The inode of the lock file, which is never written, and the time of its last change.
  var file: String
  /// The number of the file system, which is valid only until the next boot.
  var device: String
  var boot: String
  /// A digest of the machine's hardware; empty if none is visible.
  var hardware: String

  /// False when in doubt.
  func isSame(as other: FileLocation) -> Bool {
    guard file == other.file, !file.isEmpty else { return false }
    if boot == other.boot, !boot.isEmpty { return device == other.device }
    return hardware == other.hardware && !hardware.isEmpty
  }
}

extension FileLocation {
  init(ofDataDirectory path: String) {
    var info = stat()
    let exists: Bool = stat(path + "/member/LOCK", &info) == 0
    file = exists ? "\(info.st_ino)-\(info.st_ctim.tv_sec)-\(info.st_ctim.tv_nsec)" : ""
    device = "\(info.st_dev)"
    boot = Self.line(of: "/proc/sys/kernel/random/boot_id") ?? ""
    // A container sees no network adapters, but it does see the disks.
    var ids: [String] = Self.values(["address"], ofDevicesIn: "/sys/class/net")
    if ids.isEmpty {
      ids = Self.values(["wwid", "serial", "device/wwid"], ofDevicesIn: "/sys/block")
    }
    let digest = Digest.of(Array(ids.sorted().joined(separator: " ").utf8), .sha256)
    hardware = ids.isEmpty ? "" : RecordFile.value(of: Array(digest.prefix(8)))
  }

  /// Omits virtual devices, such as bridges, which come and go.
  private static func values(_ names: [String], ofDevicesIn directory: String) -> [String] {
    let devices: [String] = ((try? Files.list(directory)) ?? []).map { "\(directory)/\($0)" }
    return devices.filter { Files.exists("\($0)/device") }
      .flatMap { device in names.compactMap { line(of: "\(device)/\($0)") } }
  }

  private static func line(of path: String) -> String? {
    let bytes: [UInt8] = (try? OpenFile(reading: path).read(bytesMax: 4096)) ?? []
    return bytes.split(separator: UInt8(ascii: "\n")).first
      .map { String(decoding: $0, as: UTF8.self) }
  }
}
