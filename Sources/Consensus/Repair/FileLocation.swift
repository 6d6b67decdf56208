import Glibc
import MartletBase
import MartletCrypto
import MartletFiles
import MartletLog
import MartletMemberFiles

/// Where a data directory physically is, by properties that are not copied along. A copy of the files has another inode, and a
/// clone of the disk is another device or is in another machine.
package struct FileLocation: Equatable, Sendable {
  /// The inode of the lock file, and its modification time. It is never written, but container runtimes change its owner and labels.
  var file: String
  /// The number of the file system, which is valid only until the next boot.
  var device: String
  var boot: String
  /// A digest for each of the machine's devices, separated by spaces; empty if none is visible.
  var hardware: String

  package init(file: String, device: String, boot: String, hardware: String) {
    self.file = file
    self.device = device
    self.boot = boot
    self.hardware = hardware
  }

  /// Nil if only the boot differs, and there is no hardware to compare.
  package func isSame(as other: FileLocation) -> Bool? {
    guard file == other.file, !file.isEmpty else { return false }
    if boot == other.boot, !boot.isEmpty { return device == other.device }
    if hardware.isEmpty || other.hardware.isEmpty { return nil }
    // Devices may have been attached or detached. One in common is not enough, because some are equal in all clones.
    let own = Set<Substring>(hardware.split(separator: " "))
    let others = Set<Substring>(other.hardware.split(separator: " "))
    return !own.isDisjoint(with: others) && (own.isSubset(of: others) || others.isSubset(of: own))
  }
}

extension FileLocation {
  package init(ofDataDirectory path: String) {
    var info = stat()
    if let lock = try? OpenFile(reading: StateFile.lock.path(in: path)),
      fstat(lock.descriptor, &info) == 0
    {
      file = "\(PosixFileSystem().identity(lock))-\(info.st_mtim.tv_sec)-\(info.st_mtim.tv_nsec)"
    } else {
      file = ""
    }
    device = "\(info.st_dev)"
    boot = Self.line(of: "/proc/sys/kernel/random/boot_id") ?? ""
    // A container sees no network adapters, but it does see the disks.
    var ids: [String] = Self.values(["address"], ofDevicesIn: "/sys/class/net")
    if ids.isEmpty {
      ids = Self.values(["wwid", "serial", "device/wwid"], ofDevicesIn: "/sys/block")
    }
    let digests: [String] = ids.map { (id: String) -> String in
      Hex.encode(Digest.of(Array(id.utf8), .sha256).prefix(8))
    }
    hardware = digests.sorted().joined(separator: " ")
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
