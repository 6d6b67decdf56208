import MartletInjection
import MartletMVCC

/// The format of a snapshot's part on its way between members:
///
///     0   CRC32C of the rest, 4 bytes, little endian
///     4   records, as `LMDBExport` writes them
package enum SnapshotPart {
  package static let headBytes = 4

  /// Writes the checksum of a part's records into the `headBytes` in front of them.
  package static func seal(_ part: UnsafeMutableRawBufferPointer) {
    let sum = Checksum.add(UnsafeRawBufferPointer(rebasing: part[headBytes...]), to: 0)
    part.storeBytes(of: sum.littleEndian, as: UInt32.self)
  }

  /// The records of a part; nil when it was corrupted in transit.
  package static func records(of part: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard part.count >= headBytes else { return nil }
    let records = UnsafeRawBufferPointer(rebasing: part[headBytes...])
    let sum = UInt32(littleEndian: part.loadUnaligned(as: UInt32.self))
    return Checksum.add(records, to: 0) == sum || InjectedBug.snapshotUnverified.isOn
      ? records : nil
  }
}
