import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletMember
import MartletProto
import MartletReplica

/// A request for the times of a lease.
struct LeaseQuery: Sendable {
  let lease: LeaseID
  let withKeys: Bool
  /// Only the keys that this user may read are listed; nil while authentication is off.
  let access: UserAccess?
}

// The responses that list leases or their keys. Each is the only copy that is made of the list.
extension MemberContext {
  /// An event loop lists a lease's keys only if `listedBytes` is at most this.
  static let shortListBytesMax: Int = 256 << 10
  /// The memory for each item of a list in addition to its key, while the list is made.
  static let listedItemBytes: Int = 32

  private static let keysField: Int = 5
  private static let leasesField: Int = 2
  private static let idField: Int = 1

  /// About how much memory a list of the lease's keys takes. It stops counting beyond `bytesMax`.
  func listedBytes(ofKeysOf lease: LeaseID, bytesMax: Int = .max) -> Int {
    var bytes = 0
    _ = leases.allKeysSatisfy(of: lease) { key in
      bytes += key.count + Self.listedItemBytes
      return bytes <= bytesMax
    }
    return bytes
  }

  func hasLongKeyList(_ lease: LeaseID) -> Bool {
    listedBytes(ofKeysOf: lease, bytesMax: Self.shortListBytesMax) > Self.shortListBytesMax
  }

  /// Writes a whole `LeaseTimeToLiveResponse`. `times` is nil if there is no such lease.
  func encode(_ times: LeaseTimes?, for query: LeaseQuery, into reply: inout ByteWriter) {
    let lease: LeaseID = query.lease
    var response = Etcdserverpb.LeaseTimeToLiveResponse()
    response.header = responseHeader
    response.id = lease.rawValue
    response.ttl = times?.remainingSeconds ?? -1
    response.grantedTTL = times?.grantedSeconds ?? 0
    response.encode(into: &reply)
    guard times != nil, query.withKeys else { return }
    _ = leases.allKeysSatisfy(of: lease) { key in
      if query.access?.permitsReading(key) != false {
        reply.append(field: Self.keysField, content: key)
      }
      return true
    }
  }

  /// Writes a whole `LeaseLeasesResponse`, with the leases that expire first in front, as in etcd. `user` is nil
  /// for root, and while authentication is off.
  func encodeLeaseList(for user: UserAccess?, into reply: inout ByteWriter) {
    Etcdserverpb.LeaseLeasesResponse(header: responseHeader).encode(into: &reply)
    for lease in user.map({ listedLeases(for: $0) }) ?? leases.all() {
      let start: Int = reply.count
      reply.append(field: Self.idField, varint: lease.rawValue)
      reply.closeField(Self.leasesField, since: start)
    }
  }

  /// Omits the leases with a key that the user may not read, and those without keys that belong to another team.
  private func listedLeases(for user: UserAccess) -> [LeaseID] {
    var owners = LeaseOwners(auth.current)
    return leases.all().filter { lease in
      user.permitsReading(keysOf: lease) { leases.allKeys(of: $0, areIn: $1) }
        && !owners.reserves(lease, in: leases, against: user)
    }
  }
}
