import MartletBase
import MartletMVCC
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads

/// Computes this member's HashKV and requests that of others, for a `StoreComparison`.
struct StorePoller: StoreHashes {
  let member: LocalMember
  let hasher: StoreHasher

  var currentRevision: Revision { hasher.store.currentRevision }

  func poll() async -> HashPoll { await StoreComparison(member, hashes: self).poll() }

  func reply(
    of id: MemberID,
    at revision: Revision,
    timeoutNanoseconds: UInt64
  ) async -> StoreComparison.Reply {
    id == member.memberID
      ? await ownReply(at: revision)
      : await ask(id, at: revision, timeout: .nanoseconds(timeoutNanoseconds))
  }

  private func ownReply(at revision: Revision) async -> StoreComparison.Reply {
    do throws(RequestError) {
      let hash = try await hasher.hash(at: revision)
      return .hash(hash.hash, through: hash.hashRevision, compacted: hash.compactRevision)
    } catch {
      switch error {
      case .corrupt: return .unreadable
      case .compacted, .futureRevision: return .elsewhere(error.description)
      case .tooManyRequests: return .busy(error.description)
      default: return .silent(error.description)
      }
    }
  }

  private func ask(
    _ other: MemberID,
    at revision: Revision,
    timeout: Duration
  ) async -> StoreComparison.Reply {
    let request = Etcdserverpb.HashKVRequest(revision: revision.rawValue)
    do throws(RPCError) {
      let answer = try await member.peers.call(other, timeout: timeout) {
        (peer, options) throws(RPCError) in
        try await peer.hashKV(request, options: options)
      }
      return .hash(
        answer.hash,
        through: Revision(answer.hashRevision),
        compacted: Revision(answer.compactRevision)
      )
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
