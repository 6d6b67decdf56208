import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica

/// Decodes answers and removes what differs between members.
enum AnswerReader {
  static func outcome(
    _ answer: ReplyQueue.Answer,
    _ operation: ReplicatedOperation,
    of member: MemberID
  ) throws -> Oracle.Outcome {
    guard case .message(let response) = answer else {
      guard case .failure(let error) = answer else { return .message([]) }
      return .failure(error)
    }
    let bytes = [UInt8](response)
    let (message, header) =
      switch operation {
      case .put: try Etcdserverpb.PutResponse.bare(bytes, \.header)
      case .deleteRange: try Etcdserverpb.DeleteRangeResponse.bare(bytes, \.header)
      case .txn: try Etcdserverpb.TxnResponse.bare(bytes, \.header)
      case .leaseGrant: try Etcdserverpb.LeaseGrantResponse.bare(bytes, \.header)
      // The response consists of a header only, as for LeaseRevoke and LeaseCheckpoint.
      default: try Etcdserverpb.CompactionResponse.bare(bytes, \.header)
      }
    guard header.memberID == member.rawValue, header.raftTerm > 0 else {
      throw Violation(.answer, "a response without a header")
    }
    return .message(message)
  }
}

extension MartletProto.Message {
  /// Brings an encoded response to the form that the model produces, whose header has the revision only. Also returns
  /// the whole header.
  static func bare(
    _ bytes: [UInt8],
    _ path: WritableKeyPath<Self, Etcdserverpb.ResponseHeader?>
  ) throws(DecodeError) -> (bytes: [UInt8], header: Etcdserverpb.ResponseHeader) {
    var response = try Self(decoding: bytes)
    let header = response[keyPath: path] ?? Etcdserverpb.ResponseHeader()
    response[keyPath: path] = Etcdserverpb.ResponseHeader(revision: header.revision)
    return (response.encoded(), header)
  }
}

extension AnswerReader {
  /// The outcome of a membership change: the member list after it.
  static func outcome(
    _ answer: ReplyQueue.Answer,
    of kind: MembershipChange.Kind
  ) throws -> Oracle.Outcome {
    guard case .message(let bytes) = answer else {
      guard case .failure(let error) = answer else { return .message([]) }
      return .failure(error)
    }
    let list: [Etcdserverpb.Member]
    switch kind {
    case .add: list = try Etcdserverpb.MemberAddResponse(decoding: bytes).members
    case .remove: list = try Etcdserverpb.MemberRemoveResponse(decoding: bytes).members
    case .update: list = try Etcdserverpb.MemberUpdateResponse(decoding: bytes).members
    case .promote: list = try Etcdserverpb.MemberPromoteResponse(decoding: bytes).members
    }
    return .message(Etcdserverpb.MemberListResponse(members: list).encoded())
  }
}

extension SimulatedMember {
  /// Reads a range from this member's store in its present state.
  func range(_ request: Etcdserverpb.RangeRequest) throws -> Oracle.Outcome {
    let arena = Arena()
    let view = try request.encoded().withUnsafeBytes {
      try Etcdserverpb.RangeRequest.View(decoding: $0, in: arena)
    }
    var reply = ByteWriter()
    do throws(StoreError) {
      try store.range(
        view,
        header: ResponseHeader(clusterID: ClusterID(0), memberID: .none, raftTerm: .zero),
        reader: reader,
        into: &reply
      )
    } catch {
      return .failure(RequestError(error))
    }
    return .message([UInt8](reply.bytes))
  }
}
