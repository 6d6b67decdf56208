package import MartletFiles
import MartletMemberFiles

/// The verdict on a data directory that may be a copy: the content of `member/COPY`.
package enum CopyMark: String, Sendable {
  /// Another directory acts for the member. This one does not start, and contacts no peer.
  case copy
  /// An operator has stated that this directory replaces all others of its member.
  case moved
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
