package import MartletBase
import MartletProto

/// The source of the members' HashKV.
package protocol StoreHashes: Sendable {
  /// The newest revision of this member's store.
  var currentRevision: Revision { get }

  /// The hash of a member, which may be this one; at revision 0, of its newest revision. A peer has `StoreComparison.timeoutNanoseconds` to respond.
  func reply(of member: MemberID, at revision: Revision) async -> StoreComparison.Reply
}

/// The procedure that collects the HashKV of all members at this member's newest revision, for `HashArbiter` to judge.
package struct StoreComparison: Sendable {
  package enum Reply: Sendable {
    case hash(UInt32, through: Revision, compacted: Revision)
    case unreadable
    /// The member is behind, or has compacted further.
    case elsewhere(String)
    /// The member is computing another hash.
    case busy(String)
    case silent(String)
  }

  private let host: any ComparisonHost
  private let hashes: any StoreHashes

  private struct Question {
    let revision: Revision
    /// Whether members hash their newest revision, which must be `revision`.
    let asksForNewest: Bool
  }

  private typealias Answer = (ballot: HashPoll.Ballot, compacted: Revision?)

  /// The time limit for one member, which is long because reading a large store takes long.
  package static let timeoutNanoseconds: UInt64 = 60_000_000_000
  /// The maximum number of requests to a member that is behind, and of attempts at a poll that a
  /// compaction interrupts.
  private static let questionsMax = 10
  private static let attemptsMax = 3
  private static let pauseNanoseconds: UInt64 = 100_000_000

  package init(_ host: any ComparisonHost, hashes: any StoreHashes) {
    self.host = host
    self.hashes = hashes
  }

  /// `isForOperator` says that the poll is to end an alarm, whose cause the arbiter may not know.
  package func poll(isForOperator: Bool = false) async -> HashPoll {
    var attempts = 0
    var asksForNewest = false
    while true {
      let revision = hashes.currentRevision
      let question = Question(revision: revision, asksForNewest: asksForNewest)
      let own = await answer(of: host.memberID, to: question)
      let others = await host.askOthers { await answer(of: $0, to: question) }
      attempts += 1
      let isComparable = own.compacted != nil || own.ballot.answer == .unreadable
      let compactions = Set(([own] + others).compactMap(\.compacted))
      if (isComparable && compactions.count <= 1) || attempts == Self.attemptsMax {
        return HashPoll(at: revision, [own] + others)
      }
      // A compacted revision can be hashed only as the newest one, and a CORRUPT alarm prevents the next revision.
      // Otherwise it is better to wait for that, because a member that lacks a range compaction would seem to differ.
      if !isComparable { asksForNewest = isForOperator || host.withArbiter { $0.isUndecided } }
      _ = await host.pause(nanoseconds: Self.pauseNanoseconds)
    }
  }

  private func answer(of id: MemberID, to question: Question) async -> Answer {
    switch await patientReply(of: id, to: question) {
    case .hash(let hash, _, let compacted):
      // Asked afterwards, so that a snapshot that arrives in between invalidates the member's vote.
      guard let state = await EntryComparison(host).state(of: id, at: .zero) else {
        return (HashPoll.Ballot(id, .unknown("it has stopped responding")), nil)
      }
      return (HashPoll.Ballot(id, .hash(UInt64(hash)), seed: state.seed), compacted)
    case .unreadable: return (HashPoll.Ballot(id, .unreadable), nil)
    case .elsewhere(let cause), .busy(let cause), .silent(let cause):
      return (HashPoll.Ballot(id, .unknown(cause)), nil)
    }
  }

  /// Asks again after a pause while the member is behind or busy.
  private func patientReply(of id: MemberID, to question: Question) async -> Reply {
    let deadline = host.now + Self.timeoutNanoseconds
    var questions = 0
    while true {
      var reply: Reply = await hashes.reply(
        of: id,
        at: question.asksForNewest ? Revision(0) : question.revision
      )
      if case .hash(_, let hashed, _) = reply, hashed != question.revision {
        reply = .elsewhere("it is at revision \(hashed)")
      }
      questions += 1
      switch reply {
      // This member is never behind its own revision.
      case .elsewhere where questions < Self.questionsMax && id != host.memberID: break
      case .busy where host.now < deadline: break
      default: return reply
      }
      guard await host.pause(nanoseconds: Self.pauseNanoseconds) else { return reply }
    }
  }
}
