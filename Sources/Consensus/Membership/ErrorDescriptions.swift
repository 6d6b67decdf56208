import MartletBase

// The messages of this target's errors.

extension MemberTableDecodeError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .damaged: "the stored member list is damaged"
    case .newerFormat(let version):
      "the member list was written by a newer release (format \(version))"
    }
  }
}

extension MembershipError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .removed(let id): "member \(id) has been removed"
    case .notFound(let id): "member \(id) does not exist"
    case .idExists(let id): "a member with the ID \(id) already exists"
    case .peerURLExists(let url): "the peer URL \(url) belongs to another member"
    case .badPeerURLs: "the peer URLs of a member are missing, invalid or too many"
    case .nameExists(let name): "the name \(name.debugDescription) belongs to another member"
    case .tooManyClientURLs: "a member has too many client URLs"
    case .notLearner(let id): "member \(id) is not a learner"
    case .tooManyMembers: "the cluster has too many members"
    case .tooManyLearners: "the cluster has too many learners"
    }
  }
}
