package import MartletProto
import MartletRPC

/// The calls that a `RangeReader` makes, with the source's deadlines and retries.
package protocol RangeSource: Sendable {
  /// Calls `KV/Range`. A response above `bytesMax` is not received, and fails with the kind `messageTooLarge`.
  func page<Piece: RangePiece>(
    _ request: Etcdserverpb.RangeRequest,
    bytesMax: Int
  ) async throws(ClientError) -> Piece

  /// The count in the response to each request.
  func counts(_ requests: [Etcdserverpb.RangeRequest]) async throws(ClientError) -> [Int64]

  /// The client for `KV/RangeStream`; nil if the source's ranges differ from the server's.
  var streaming: KV? { get }
}

/// The library's source. `KV` itself must not conform: modules outside this package cannot load the protocol's types.
struct KVSource: RangeSource {
  let kv: KV

  var streaming: KV? { kv }

  func page<Piece: RangePiece>(
    _ request: Etcdserverpb.RangeRequest,
    bytesMax: Int
  ) async throws(ClientError) -> Piece {
    try await kv.scope.call("KV/Range", .read) { attempt async throws(RPCError) in
      var options: CallOptions = attempt.options
      options.responseBytesMax = bytesMax
      return try await attempt.client.unary("/etcdserverpb.KV/Range", request, options: options)
    }
  }

  func counts(_ requests: [Etcdserverpb.RangeRequest]) async throws(ClientError) -> [Int64] {
    let txn = Etcdserverpb.TxnRequest(success: requests.map { .init(request: .requestRange($0)) })
    let response = try await kv.scope.call("KV/Txn", .read) { attempt async throws(RPCError) in
      try await KVClient(attempt.client).txn(txn, options: attempt.options)
    }
    return response.responses.compactMap { operation in
      guard case .responseRange(let range) = operation.response else { return nil }
      return range.count
    }
  }
}

extension KV {
  /// Calls `KV/RangeStream`. A message above `bytesMax` ends the stream.
  func openStream<Piece: RangePiece>(
    _ request: Etcdserverpb.RangeRequest,
    bytesMax: Int
  ) async throws(ClientError) -> (OpenStream<StreamedPiece<Piece>>, first: StreamedPiece<Piece>?) {
    try await scope.openStream("KV/RangeStream") { attempt async throws(RPCError) in
      var options: CallOptions = attempt.streamOptions
      options.responseBytesMax = bytesMax
      return try await attempt.client.serverStreaming(
        "/etcdserverpb.KV/RangeStream",
        request,
        options: options
      )
    }
  }
}
