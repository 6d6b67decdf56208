import MartletAuth
import MartletBase
import MartletMVCC
import MartletProto

// Applies the log's entries about limits. The store enforces those of prefixes.
extension ReplicaMachine {
  func applySetLimit(_ request: InternalRequest, header: ResponseHeader) {
    let change = (try? Martletpb.SetLimitRequest(decoding: request.request))?.limit
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      guard tables.featureLevel >= .limits else { throw .featureLevelTooLow }
      guard let change, change.problem == nil else { throw .invalidLimit }
      var table = tables.limits
      let existed = table.limit(like: change) != nil
      // A misspelled name would otherwise limit no user.
      if !existed, change.restricts, change.subject == .user,
        auth.user(AuthName(change.name)) == nil
      {
        throw .userNotFound
      }
      guard let limit = table.set(change) else { throw .tooManyLimits }
      if table != tables.limits {
        tables.limits = table
        store.setLimits(table)
      }
      header.write(revision: store.appliedRevision, into: &reply)
      Martletpb.SetLimitResponse(limit: limit, existed: existed).encode(into: &reply)
    }
  }

  /// The table and the use of its prefixes, for the state hash.
  var limitsDetail: [UInt8] {
    var detail = tables.limits.encoded() ?? []
    for limit in tables.limits.limits where limit.subject == .prefix {
      let used = store.appliedUse(of: limit.name) ?? PrefixAmount()
      let words = (Int64(used.bytes).littleEndian, Int64(used.keys).littleEndian)
      withUnsafeBytes(of: words) { detail += $0 }
    }
    return detail
  }

  /// Adds the limit's name to the `RequestError.limitExceeded` that is the call's latest response.
  func explainExceededLimit(to handle: RequestHandle) {
    guard handle != .none, handle.loop < context.replies.count,
      let text = store.reportExceededLimit()
    else { return }
    context.replies[handle.loop].explainLastFailure(text)
  }
}

extension LimitTable {
  init(stored bytes: [UInt8]) throws(RequestError) {
    guard let table = LimitTable(decoding: bytes) else { throw .invalidLimit }
    self = table
  }
}
