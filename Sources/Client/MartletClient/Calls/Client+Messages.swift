package import MartletProto
import MartletRPC

// Calls that use the API's wire messages, for tools that display all their fields.
extension Client {
  /// Makes one call of the API.
  ///
  /// `method` is the service and the method without the package, such as `KV/Range`. `isRead` says
  /// that the call changes nothing, and may always be retried. `endpoint` is the only endpoint to
  /// use, as it was configured; nil allows any. `deadline` limits the call including its retries;
  /// nil means no limit. `metadata` is additional request metadata. A response above
  /// `responseBytesMax` is not received, and fails the call.
  package func call<Request: Message, Response: Message>(
    _ method: StaticString,
    _ request: Request,
    isRead: Bool,
    at endpoint: String? = nil,
    deadline: Duration?,
    metadata: [(name: String, value: String)] = [],
    responseBytesMax: Int = .max
  ) async throws(ClientError) -> Response {
    if let limit = caller.configuration.requestBytesMax, case let size = request.encoded().count,
      size > limit
    {
      let status = RPCStatus(
        .resourceExhausted,
        "trying to send message larger than max (\(size) vs. \(limit))"
      )
      // As a server's rejection, which is final.
      throw ClientError(RPCError(status, mayHaveBeenProcessed: true), .read, endpoint: nil)
    }
    var scope = scope
    scope.deadline = deadline
    let name = CallName(stringLiteral: method)
    let path = MethodPath("/\(name.text)")
    return try await scope.call(name, isRead ? .read : .write, at: endpoint) {
      attempt async throws(RPCError) in
      var options = attempt.options
      options.metadata += metadata
      options.responseBytesMax = responseBytesMax
      // An operator would rather wait than be left with an unknown outcome.
      if !isRead { options.isAbandonable = false }
      return try await attempt.client.unary(path, request, options: options)
    }
  }

  /// Renews a lease once; throws `leaseNotFound`.
  package func renewLease(
    _ id: Int64,
    deadline: Duration?
  ) async throws(ClientError) -> Etcdserverpb.LeaseKeepAliveResponse {
    try await leases.withDeadline(deadline).renew(LeaseID(rawValue: id)).response
  }
}

extension ResponseHeader {
  /// The header as it is on the wire.
  package var message: Etcdserverpb.ResponseHeader {
    var header = Etcdserverpb.ResponseHeader()
    header.clusterID = clusterID
    header.memberID = memberID.rawValue
    header.revision = revision
    header.raftTerm = raftTerm
    return header
  }
}

extension KeyValue {
  /// The pair as it is on the wire.
  package var message: Mvccpb.KeyValue {
    Mvccpb.KeyValue(
      key: key,
      createRevision: createRevision,
      modRevision: modRevision,
      version: version,
      value: value,
      lease: leaseID?.rawValue ?? 0
    )
  }
}

extension WatchEvent {
  /// The event as it is on the wire.
  package var message: Mvccpb.Event {
    var event = Mvccpb.Event()
    event.type = kind == .put ? .put : .delete
    event.kv = keyValue.message
    event.prevKV = previous?.message
    return event
  }
}
