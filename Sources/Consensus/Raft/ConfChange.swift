package import MartletBase

/// A change of one member, as it travels in a log entry. It takes effect when its entry is applied.
///
/// Only one change can be under way, so that every majority of the voters before it shares a member with
/// every majority of the voters after it.
package struct ConfChange: Sendable, Equatable {
  /// What happens to the member. Raw values are those of raftpb.ConfChangeType.
  package enum Kind: UInt8, Sendable, Hashable {
    case addVoter = 0
    case removeNode = 1
    case updateNode = 2
    case addLearner = 3
  }

  package var kind: Kind
  package var member: MemberID

  /// Bytes for whoever applies the change, such as the member's addresses.
  package var context: SharedBytes

  package init(_ kind: Kind, _ member: MemberID, context: SharedBytes = SharedBytes()) {
    self.kind = kind
    self.member = member
    self.context = context
  }

  var size: Int { 12 + context.count }
}
