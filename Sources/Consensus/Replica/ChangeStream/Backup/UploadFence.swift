package import MartletBase
import MartletRaft

/// Decides at which states a leader's backup objects of one kind may end, so that no name is ever written twice.
///
/// An object's name contains the index of its last entry. Only the leader of that entry's term may write it, and only
/// once. A former leader's objects therefore end before its successor's first entry, however late its requests finish,
/// and the store needs no conditional writes.
package struct UploadFence: Sendable {
  package enum Verdict: Sendable {
    case permitted
    /// Another request may have this name. The object must end at a later entry.
    case tooEarly
    /// The state belongs to a later leader.
    case deposed
  }

  private var excludedThrough: LogIndex

  package init(excludingThrough index: LogIndex = .zero) {
    excludedThrough = index
  }

  /// `term` is the one in which this member leads, or has led.
  package func verdict(on end: StreamPosition, term: Term) -> Verdict {
    if end.term > term { return .deposed }
    return end.term == term && end.index > excludedThrough ? .permitted : .tooEarly
  }

  /// Must be called before an object that ends at `index` is sent, because a request that fails may still take effect.
  package mutating func exclude(through index: LogIndex) {
    excludedThrough = max(excludedThrough, index)
  }
}
