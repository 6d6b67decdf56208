import MartletBase
package import MartletInternalProto
package import MartletMemberFiles
package import MartletProto
import MartletReplica

/// The place in which a data directory has last acted for its member: the content of `member/PLACE`.
package struct PlaceRecord: Equatable, Sendable {
  package var incarnations: Martletpb.IncarnationTable
  /// Nil until a directory without this record, such as that of a restore, has first served.
  package var location: FileLocation?
  /// The `PeerConfiguration.instance` of the last process there.
  package var instance: UInt64 = 0
  /// Whether that process has stopped in order.
  package var hasStopped = false

  package init(incarnations: Martletpb.IncarnationTable, location: FileLocation? = nil) {
    self.incarnations = incarnations
    self.location = location
  }

  package var lineage: UInt64 { incarnations.presumedLineage }

  package var fields: RecordFile.Fields {
    var fields = [
      "holders": Hex.encode(incarnations.encoded()), "instance": "\(instance)",
    ]
    fields["file"] = location?.file
    fields["device"] = location?.device
    fields["boot"] = location?.boot
    fields["hardware"] = location?.hardware
    if hasStopped { fields["stopped"] = "true" }
    return fields
  }
}

extension PlaceRecord {
  /// Nil if the file is missing or damaged.
  package init?(dataDirectory: String) {
    guard let fields = RepairFiles(dataDirectory: dataDirectory).place.read(),
      let bytes = fields["holders"].flatMap(Hex.decode),
      let incarnations = try? Martletpb.IncarnationTable(decoding: bytes)
    else { return nil }
    self.init(incarnations: incarnations)
    instance = fields["instance"].flatMap { UInt64($0) } ?? 0
    hasStopped = fields["stopped"] != nil
    guard let file = fields["file"], let device = fields["device"], let boot = fields["boot"],
      let hardware = fields["hardware"]
    else { return }
    location = FileLocation(file: file, device: device, boot: boot, hardware: hardware)
  }
}
