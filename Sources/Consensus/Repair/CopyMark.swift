import MartletBase
package import MartletFiles
import MartletMemberFiles

/// The verdict on a data directory that may be a copy: the content of `member/COPY`.
package enum CopyMark: String, Sendable {
  /// Another directory acts for the member. This one does not start, and contacts no peer.
  case copy = "copy"
  /// The directory has founded a cluster of one, whose IDs a running cluster has.
  case founder = "founder"
  /// An operator has stated that this directory replaces all others of its member.
  case moved = "moved"

  package var preventsStart: Bool { self != .moved }

  /// Why a directory with this mark does not start.
  package func explanation(for path: String) -> String {
    guard self == .founder else { return Self.explanation(ofCopyAt: path) }
    return
      "\(path) is a cluster of one, but a running cluster with the same ID has this member too: the "
      + "directory was emptied or restored while the other members kept running. It does not start. To "
      + "rejoin them, move it aside, remove this member there, add it again, and start it with "
      + "--initial-cluster-state existing. To keep this directory's data instead, stop the other members "
      + "for good, and run `martletutl confirm-move --data-dir \(ShellText.value(path, or: "DIRECTORY"))`"
  }

  private static func explanation(ofCopyAt path: String) -> String {
    "another process has run as this member, so one data directory is a copy of the other, and "
      + "\(path) does not start. Do not delete it unless you know that it is the older one: it may have "
      + "writes that the running members lack. To read its data, or make it a cluster of its own, run "
      + "`martletutl detach --from \(ShellText.value(path, or: "DIRECTORY")) --data-dir NEW`. To add this machine to the cluster, move the "
      + "directory aside, and use `martletctl member invite` or `member add`. If the other directory will "
      + "never run again, `martletutl confirm-move --data-dir \(ShellText.value(path, or: "DIRECTORY"))` moves the member here"
  }
}

extension RepairFiles {
  /// A damaged file counts as `copy`.
  package var copyMark: CopyMark? {
    guard copy.exists else { return nil }
    return copy.read()?["verdict"].flatMap(CopyMark.init) ?? .copy
  }

  /// Nil removes the mark.
  package func mark(as mark: CopyMark?) throws(FileError) {
    guard let mark else { return try copy.remove() }
    try copy.write(["verdict": mark.rawValue])
  }
}
