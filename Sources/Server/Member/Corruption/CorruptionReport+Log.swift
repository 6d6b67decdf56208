import Logging
import MartletBase
import MartletInternalProto
import MartletProto

// Formats a comparison for the log.
extension Etcdserverpb.CorruptionReport {
  /// The hashes by member, in hexadecimal.
  var hashText: String {
    hashes.map { found in
      let hash = found.isUnreadable ? "unreadable" : String(found.hash, radix: 16)
      return "\(MemberID(found.memberID))=\(hash)"
    }.joined(separator: ", ")
  }

  var pointMetadata: Logger.Metadata {
    if index > 0 { return ["index": "\(index)"] }
    return ["revision": "\(revision)", "compactRevision": "\(compactRevision)"]
  }

  var logMetadata: Logger.Metadata {
    var metadata = pointMetadata
    metadata["hashes"] = "\(hashText)"
    metadata["decidedBy"] =
      .string(keptMemberID != 0 ? "operator" : isByMajority ? "majority" : "nobody")
    let copies = hashes.filter(\.isCopy).map { "\(MemberID($0.memberID))" }
    if !copies.isEmpty { metadata["copies"] = .string(copies.joined(separator: ",")) }
    return metadata
  }
}
