import Logging
import MartletBase
import MartletEvents
import MartletMembership

extension MemberTable {
  /// Logs the members that were added, removed, updated or promoted since `old`, with etcd's fields.
  func logChanges(since old: MemberTable, at own: MemberID, to logger: Logger) {
    func log(_ event: ServerEvent, _ member: Member, id: String, urls: String) {
      logger.log(
        event,
        [
          "cluster-id": "\(clusterID)", "local-member-id": "\(own)", id: "\(member.id)",
          urls: .array(member.peerURLs.map { .string($0) }), "name": .string(member.knownName),
        ]
      )
    }
    for member in old.members where self[member.id] == nil {
      log(.memberRemoved, member, id: "removed-remote-peer-id", urls: "removed-remote-peer-urls")
    }
    for member in members {
      guard let before = old[member.id] else {
        log(.memberAdded, member, id: "added-peer-id", urls: "added-peer-peer-urls")
        continue
      }
      if before.peerURLs != member.peerURLs {
        log(.memberUpdated, member, id: "updated-remote-peer-id", urls: "updated-remote-peer-urls")
      }
      if before.isLearner, !member.isLearner {
        log(.memberPromoted, member, id: "promoted-peer-id", urls: "promoted-peer-urls")
      }
    }
  }
}
