package import MartletBase
package import MartletMembership

/// A machine that joins with a token, and the procedure that makes it a learner.
///
/// The token determines the member's ID, so it admits only one machine. A response may be lost, so the machine may ask again
/// until it has started, also with another token.
package struct Applicant: Sendable {
  package enum Rejection: Error, CustomStringConvertible {
    case tokenUsed
    case nameTaken
    case urlTaken(by: Member)
    /// The machine may ask again.
    case failed(RequestError)

    package var description: String {
      switch self {
      case .tokenUsed: "the token has already been used"
      case .nameTaken: "the name is taken"
      case .urlTaken(let member): "the peer URL belongs to member \(member.id)"
      case .failed(let error): "\(error)"
      }
    }
  }

  package let id: MemberID
  package let name: String
  package let peerURL: String
  private let isReadReplica: Bool

  package init(id: MemberID, name: String, peerURL: String, isReadReplica: Bool) {
    self.id = id
    self.name = name
    self.peerURL = peerURL
    self.isReadReplica = isReadReplica
  }

  /// The learner that an interrupted join of this machine has left, with this token or another. Throws when the token, the name
  /// or the URL belongs to any other member.
  package func earlierAttempt(in table: MemberTable) throws(Rejection) -> MemberID? {
    let earlier: Member? = table.learners.first {
      !$0.isStarted && $0.reservedName == name && $0.peerURLs == [peerURL]
    }
    let others: [Member] = table.members.filter { $0.id != earlier?.id }
    if table.isRemoved(id) || others.contains(where: { $0.id == id }) { throw .tokenUsed }
    if others.contains(where: { $0.name == name || $0.reservedName == name }) { throw .nameTaken }
    if let other = others.first(where: { $0.peerURLs.contains(peerURL) }) {
      throw .urlTaken(by: other)
    }
    return earlier?.id
  }

  /// Adds the learner in place of `earlier`, the result of `earlierAttempt` after a linearizable read. Returns false if another
  /// call has added it.
  @discardableResult
  package func admit(
    replacing earlier: MemberID?,
    at host: some TableHost
  ) async throws(Rejection) -> Bool {
    guard earlier != id else { return false }
    let kind = MembershipChange.Kind.addNamed(
      name: name,
      peerURLs: [peerURL],
      isReadReplica: isReadReplica
    )
    do throws(RequestError) {
      if let earlier { try await host.change(MembershipChange(.remove, earlier)) }
      try await host.change(MembershipChange(kind, id))
      return true
    } catch {
      // A concurrent join may have taken the token, the name or the URL.
      guard try earlierAttempt(in: host.members) == id else { throw .failed(error) }
      return false
    }
  }
}
