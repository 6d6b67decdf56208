#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Finds the cgroups that limit one resource of this process, in versions 1 and 2.
struct CgroupController {
  /// A hierarchy with the controller. Its cgroup `root` appears at `directory`.
  private struct Mount {
    var isUnified: Bool
    var root: [Substring] = []
    var directory: String
  }

  /// Such as `memory`.
  let name: String

  private static let fileBytesMax = 4 << 20

  /// For a process without `/proc`.
  private var usualMounts: [Mount] {
    [
      Mount(isUnified: true, directory: "/sys/fs/cgroup"),
      Mount(isUnified: false, directory: "/sys/fs/cgroup/\(name)"),
    ]
  }

  /// The process's cgroup and its visible ancestors. `read` returns the text of a file, or nil if it cannot be read.
  func cgroups(reading read: (_ path: String) -> String?) -> [(directory: String, isUnified: Bool)]
  {
    let memberships = read("/proc/self/cgroup") ?? ""
    var found: [(directory: String, isUnified: Bool)] = []
    for mount in read("/proc/self/mountinfo").map(mounts) ?? usualMounts {
      let path = cgroup(in: memberships, isUnified: mount.isUnified) ?? mount.root
      // This mount shows another part of the hierarchy.
      guard path.starts(with: mount.root), !path.contains("..") else { continue }
      for depth in mount.root.count...path.count {
        let directory = path[mount.root.count..<depth].reduce(mount.directory) { "\($0)/\($1)" }
        found.append((directory, mount.isUnified))
      }
    }
    return found
  }

  /// Parses lines of the form `ID:CONTROLLERS:PATH`.
  private func cgroup(in memberships: String, isUnified: Bool) -> [Substring]? {
    for line in memberships.split(separator: "\n") {
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3, isUnified ? fields[1].isEmpty : isListed(in: fields[1]) else {
        continue
      }
      return fields[2].split(separator: "/")
    }
    return nil
  }

  /// Parses lines of the form `ID PARENT DEVICE ROOT DIRECTORY OPTIONS... - TYPE SOURCE OPTIONS`.
  private func mounts(in table: String) -> [Mount] {
    table.split(separator: "\n").compactMap { line -> Mount? in
      let fields = line.split(separator: " ")
      let tail = Array(fields.dropFirst(6).drop { $0 != "-" })
      guard tail.count >= 4, tail[1] == "cgroup2" || (tail[1] == "cgroup" && isListed(in: tail[3]))
      else { return nil }
      return Mount(
        isUnified: tail[1] == "cgroup2",
        root: unescaped(fields[3]).split(separator: "/"),
        directory: unescaped(fields[4])
      )
    }
  }

  private func isListed(in controllers: Substring) -> Bool {
    controllers.split(separator: ",").contains(name[...])
  }

  /// The mount table has a backslash and three octal digits in place of white space and of a backslash.
  private func unescaped(_ field: Substring) -> String {
    let parts = field.split(separator: "\\", omittingEmptySubsequences: false)
    return parts.dropFirst().reduce(String(parts[0])) { text, part in
      guard let code = UInt8(part.prefix(3), radix: 8) else { return "\(text)\\\(part)" }
      return "\(text)\(Unicode.Scalar(code))\(part.dropFirst(3))"
    }
  }

  static func contents(of path: String) -> String? {
    guard let file = fopen(path, "re") else { return nil }
    defer { fclose(file) }
    var bytes: [UInt8] = []
    var block = [UInt8](repeating: 0, count: 4096)
    while bytes.count < fileBytesMax {
      let count = fread(&block, 1, 4096, file)
      if count == 0 { break }
      bytes += block[..<Int(count)]
    }
    return String(decoding: bytes, as: UTF8.self)
  }
}
