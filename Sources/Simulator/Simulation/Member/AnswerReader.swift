import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica

extension Oracle.Outcome {
  /// The outcome that a member's response shows. `normalize` is applied to its message, if it has one.
  init(_ answer: ReplyQueue.Answer, normalize: ([UInt8]) throws -> [UInt8]) rethrows {
    switch answer {
    case .message(let bytes): self = .message(try normalize([UInt8](bytes)))
    case .pieces: self = .message([])
    case .failure(let error): self = .failure(error)
    }
  }
}

/// Decodes responses and removes what differs between members.
enum AnswerReader {
  static func bare(
    _ bytes: [UInt8],
    _ operation: ReplicatedOperation,
    of member: MemberID
  ) throws -> [UInt8] {
    let (message, header) =
      switch operation {
      case .put: try Etcdserverpb.PutResponse.bare(bytes, \.header)
      case .deleteRange: try Etcdserverpb.DeleteRangeResponse.bare(bytes, \.header)
      case .txn: try Etcdserverpb.TxnResponse.bare(bytes, \.header)
      case .leaseGrant: try Etcdserverpb.LeaseGrantResponse.bare(bytes, \.header)
      case .setLimit: try Martletpb.SetLimitResponse.bare(bytes, \.header)
      // The response consists of a header only, as for LeaseRevoke and LeaseCheckpoint.
      default: try Etcdserverpb.CompactionResponse.bare(bytes, \.header)
      }
    guard header.memberID == member.rawValue, header.raftTerm > 0 else {
      throw Violation(.answer, "a response without a header")
    }
    return message
  }

  /// The member list in the response to a membership change.
  static func memberList(_ bytes: [UInt8], after kind: MembershipChange.Kind) throws -> [UInt8] {
    let list =
      switch kind {
      case .add, .addNamed: try Etcdserverpb.MemberAddResponse(decoding: bytes).members
      case .remove: try Etcdserverpb.MemberRemoveResponse(decoding: bytes).members
      case .update: try Etcdserverpb.MemberUpdateResponse(decoding: bytes).members
      case .promote: try Etcdserverpb.MemberPromoteResponse(decoding: bytes).members
      }
    return Etcdserverpb.MemberListResponse(members: list).encoded()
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

extension Store {
  /// Reads a range in the store's present state.
  func outcome(of request: Etcdserverpb.RangeRequest, reader: StoreReader) throws -> Oracle.Outcome
  {
    let arena = Arena()
    let view = try request.encoded().withUnsafeBytes {
      try Etcdserverpb.RangeRequest.View(decoding: $0, in: arena)
    }
    var reply = ByteWriter()
    do throws(StoreError) {
      try range(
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
