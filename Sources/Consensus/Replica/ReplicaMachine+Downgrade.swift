import MartletBase
import MartletMVCC
import MartletMembership
import MartletProto

// Applies the log's entries about downgrades.
extension ReplicaMachine {
  func applyDowngrade(_ request: InternalRequest, header: ResponseHeader) {
    guard
      let message = try? Membershippb.DowngradeInfoSetRequest(decoding: request.request)
    else { return }
    let job = DowngradeJob.job(message)
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      // This was checked before the proposal, but another request may have been applied since.
      if job != nil && tables.downgrade != nil { throw .downgradeInProgress }
      if job == nil && tables.downgrade == nil { throw .noDowngrade }
      tables.downgrade = job
      header.write(revision: store.appliedRevision, into: &reply)
      let agreed = members.clusterVersion
      let version = agreed.isEmpty ? configuration.clusterVersion : agreed
      Etcdserverpb.DowngradeResponse(version: version).encode(into: &reply)
    }
  }
}
