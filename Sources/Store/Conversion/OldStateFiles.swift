package import MartletMemberFiles

/// Translates the fields of state files when they are read. A file gets the current form when it is next written.
package enum OldStateFiles {
  /// The fields of `member/REPAIR`. Up to release 0.7.0, `state` had the name `bounds` in all steps but `receive`.
  package static func repair(_ stored: RecordFile.Fields) -> RecordFile.Fields {
    var fields: RecordFile.Fields = stored
    if let state = fields.removeValue(forKey: "bounds") { fields["state"] = state }
    return fields
  }
}
