import Logging
import MartletBase
import MartletEvents
import MartletMembership
import MartletProto
import MartletReplica

// What the log says of members whose data differs.

extension Etcdserverpb.CorruptionReport {
  /// The hashes by member, in hexadecimal.
  var hashText: String {
    hashes.map { found in
      let hash = found.isUnreadable ? "unreadable" : String(found.hash, radix: 16)
      return "\(MemberID(found.memberID))=\(hash)"
    }.joined(separator: ", ")
  }

  var logMetadata: Logger.Metadata {
    var metadata: Logger.Metadata = [
      "hashes": "\(hashText)", "decidedBy": isByMajority ? "majority" : "leader",
    ]
    if index > 0 {
      metadata["index"] = "\(index)"
    } else {
      metadata["revision"] = "\(revision)"
      metadata["compactRevision"] = "\(compactRevision)"
      if !isByMajority { metadata["decidedBy"] = "nobody" }
    }
    return metadata
  }
}

extension LocalMember {
  /// Logs which members' data is not to be trusted, and proposes the alarm CORRUPT for those that do not have
  /// it yet. `.none` stands for all members.
  ///
  /// The alarm makes a member in the minority stop and repair itself, but it also blocks everybody's writes. It is
  /// therefore disarmed by the next entry, unless the member might be of a release that cannot repair itself. Without a
  /// majority it would stay, so a read replica gets none until a later comparison has one.
  func raiseCorruption(
    of suspects: [MemberID],
    _ report: Etcdserverpb.CorruptionReport
  ) {
    for suspect in suspects where !status.alarms.contains(AlarmTable.Alarm(suspect, .corrupt)) {
      guard report.isByMajority || readReplicas(among: [suspect]).isEmpty else { continue }
      var metadata = report.logMetadata
      metadata["member"] = "\(suspect)"
      metadata["meaning"] = .string(
        suspect == .none
          ? "the members' data differs and no majority agrees: all writes are rejected"
          : "a member's data differs from the others': it stops serving requests"
      )
      logger.log(.otherHash, metadata)
      var batch = ProposalBatch(epoch: identity.epoch, capacity: 256)
      batch.append(corruptionOf: suspect, report)
      let hasPeer = status.memberList.voters.contains { $0.id != suspect }
      if report.isByMajority, hasPeer, status.featureLevel >= .checkedRecords {
        let disarm = Etcdserverpb.AlarmRequest(
          action: .deactivate,
          memberID: suspect.rawValue,
          alarm: .corrupt
        )
        disarm.encoded().withUnsafeBytes { batch.append(.alarm, handle: .none, request: $0) }
      }
      replica.post(.ownProposals(batch.take()))
    }
  }
}
