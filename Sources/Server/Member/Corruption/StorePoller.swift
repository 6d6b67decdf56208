import MartletBase
import MartletMVCC
import MartletPeer
import MartletProto
import MartletRPC
import MartletReplica
import MartletThreads

/// Asks all members for the HashKV of their stores at this member's newest revision.
struct StorePoller: Sendable {
  let member: LocalMember
  let hasher: StoreHasher

  private enum Reply {
    case hash(UInt32, compacted: Revision)
    case unreadable
    /// The member is behind, or has compacted further.
    case elsewhere(String)
    /// The member is computing another hash.
    case busy(String)
    case silent(String)
  }

  private typealias Answer = (ballot: HashPoll.Ballot, compacted: Revision?)

  /// The time limit for one member, which is long because reading a large store takes long.
  private static let timeout = Duration.seconds(60)
  /// The maximum number of requests to a member that is behind, and of attempts at a poll that a
  /// compaction interrupts.
  private static let questionsMax = 10
  private static let attemptsMax = 3
  private static let pause = Duration.milliseconds(100)

  func poll() async -> HashPoll {
    var attempts = 0
    while true {
      let revision = hasher.store.currentRevision
      let own = await answer(of: member.memberID, at: revision)
      let others = await member.askOthers { await answer(of: $0, at: revision) }
      attempts += 1
      let isComparable = own.compacted != nil || own.ballot.answer == .unreadable
      let compactions = Set(([own] + others).compactMap(\.compacted))
      if (isComparable && compactions.count <= 1) || attempts == Self.attemptsMax {
        return HashPoll(at: revision, [own] + others)
      }
      try? await Task.sleep(for: Self.pause)
    }
  }

  private func answer(of id: MemberID, at revision: Revision) async -> Answer {
    switch await patientReply(of: id, at: revision) {
    case .hash(let hash, let compacted):
      // Asked afterwards, so that a snapshot that arrives in between invalidates the member's vote.
      guard let state = await EntryComparison(member).state(of: id, at: .zero) else {
        return (HashPoll.Ballot(id, .unknown("it has stopped responding")), nil)
      }
      return (HashPoll.Ballot(id, .hash(UInt64(hash)), seed: state.seed), compacted)
    case .unreadable: return (HashPoll.Ballot(id, .unreadable), nil)
    case .elsewhere(let cause), .busy(let cause), .silent(let cause):
      return (HashPoll.Ballot(id, .unknown(cause)), nil)
    }
  }

  /// Asks again after a pause while the member is behind or busy.
  private func patientReply(of id: MemberID, at revision: Revision) async -> Reply {
    let deadline = ContinuousClock.now + Self.timeout
    var questions = 0
    while true {
      let reply =
        id == member.memberID ? await ownReply(at: revision) : await ask(id, at: revision)
      questions += 1
      switch reply {
      // This member is never behind its own revision.
      case .elsewhere where questions < Self.questionsMax && id != member.memberID: break
      case .busy where ContinuousClock.now < deadline: break
      default: return reply
      }
      guard await Task.pause(for: Self.pause) else { return reply }
    }
  }

  private func ownReply(at revision: Revision) async -> Reply {
    do throws(RequestError) {
      let hash = try await hasher.hash(at: revision)
      return .hash(hash.hash, compacted: hash.compactRevision)
    } catch {
      switch error {
      case .corrupt: return .unreadable
      case .compacted, .futureRevision: return .elsewhere(error.codeAndText.1)
      case .tooManyRequests: return .busy(error.codeAndText.1)
      default: return .silent(error.codeAndText.1)
      }
    }
  }

  private func ask(_ other: MemberID, at revision: Revision) async -> Reply {
    let request = Etcdserverpb.HashKVRequest(revision: revision.rawValue)
    do throws(RPCError) {
      let answer = try await member.peers.call(other, timeout: Self.timeout) {
        peer,
        options throws(RPCError) in
        try await peer.hashKV(request, options: options)
      }
      return .hash(answer.hash, compacted: Revision(answer.compactRevision))
    } catch {
      switch error.code {
      case .dataLoss: return .unreadable
      case .outOfRange: return .elsewhere(error.status.message)
      case .resourceExhausted: return .busy(error.status.message)
      default: return .silent(error.status.description)
      }
    }
  }
}
