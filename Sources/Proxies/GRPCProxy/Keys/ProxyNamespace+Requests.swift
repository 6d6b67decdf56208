import MartletProto

/// Translation of the keys in requests to those that the servers know.
extension ProxyNamespace {
  func addPrefix(_ request: inout Etcdserverpb.RangeRequest) {
    request.rangeEnd = addPrefix(rangeEnd: request.rangeEnd)
    request.key = addPrefix(request.key)
  }

  func addPrefix(_ request: inout Etcdserverpb.PutRequest) {
    request.key = addPrefix(request.key)
  }

  func addPrefix(_ request: inout Etcdserverpb.DeleteRangeRequest) {
    request.rangeEnd = addPrefix(rangeEnd: request.rangeEnd)
    request.key = addPrefix(request.key)
  }

  /// Also translates nested transactions.
  func addPrefix(_ request: inout Etcdserverpb.TxnRequest) {
    for index in request.compare.indices {
      request.compare[index].rangeEnd = addPrefix(rangeEnd: request.compare[index].rangeEnd)
      request.compare[index].key = addPrefix(request.compare[index].key)
    }
    request.success = request.success.map { addPrefix($0) }
    request.failure = request.failure.map { addPrefix($0) }
  }

  private func addPrefix(_ operation: Etcdserverpb.RequestOp) -> Etcdserverpb.RequestOp {
    var operation = operation
    switch operation.request {
    case .requestRange(var request)?:
      addPrefix(&request)
      operation.request = .requestRange(request)
    case .requestPut(var request)?:
      addPrefix(&request)
      operation.request = .requestPut(request)
    case .requestDeleteRange(var request)?:
      addPrefix(&request)
      operation.request = .requestDeleteRange(request)
    case .requestTxn(var request)?:
      addPrefix(&request)
      operation.request = .requestTxn(request)
    case nil: break
    }
    return operation
  }

  /// A watch without a key begins at the first key, as with etcd's servers.
  func addPrefix(_ request: inout Etcdserverpb.WatchCreateRequest) {
    request.rangeEnd = addPrefix(rangeEnd: request.rangeEnd)
    request.key = prefix + (request.key.isEmpty ? [0] : request.key)
  }

  func addPrefix(_ leader: inout V3electionpb.LeaderKey) {
    leader.name = addPrefix(leader.name)
    leader.key = addPrefix(leader.key)
  }
}
