import MartletBase
import MartletJSON
import MartletProto
import MartletReplica

/// The request in an entry of etcd's log of the type `normalType`.
enum EtcdRequest {
  /// A request of the v3 API, with the one who made it.
  case operation(ReplicatedOperation, UnsafeRawBufferPointer, Proposer)
  /// A member publishes its name and client URLs.
  case attributes(MemberID, name: String, clientURLs: [String])
  /// A request that changes keys or users of the v2 API.
  case v2Keys
  /// Nothing that would mean something to Martlet.
  case none

  // Fields of `etcdserverpb.InternalRaftRequest`.
  private static let v2Field = 2
  private static let headerField = 100
  /// The methods of `etcdserverpb.Request`, which releases up to 3.5 also write without anything around it.
  private static let v2Methods = ["PUT", "POST", "DELETE", "QGET", "SYNC", "GET", "HEAD"]

  /// Reads an entry's data. Throws when it is not in protobuf's wire format.
  init(_ data: UnsafeRawBufferPointer) throws(DecodeError) {
    var proposer = Proposer(username: [], authRevision: 0)
    var found: (operation: ReplicatedOperation, content: UnsafeRawBufferPointer)?
    var scanner = WireScanner(data)
    while let field = try scanner.next() {
      guard case .content(let content) = field.value else { continue }
      switch field.number {
      case Self.v2Field:
        let isBare = Self.v2Methods.contains { $0.utf8.elementsEqual(content) }
        self = try Self.v2Request(isBare ? data : content)
        return
      case Self.headerField:
        proposer = try Self.proposer(content)
      default:
        guard let operation = ReplicatedOperation(rawValue: field.number) else { break }
        found = (operation, content)
      }
    }
    guard let (operation, content) = found else {
      self = .none
      return
    }
    guard operation == .clusterMemberAttributes else {
      self = .operation(operation, content, proposer)
      return
    }
    let message = try Membershippb.ClusterMemberAttrSetRequest(decoding: content)
    self = .attributes(
      MemberID(message.memberID),
      name: message.memberAttributes?.name ?? "",
      clientURLs: message.memberAttributes?.clientURLs ?? []
    )
  }

  /// Reads a `RequestHeader`.
  private static func proposer(
    _ header: UnsafeRawBufferPointer
  ) throws(DecodeError) -> Proposer {
    var proposer = Proposer(username: [], authRevision: 0)
    var scanner = WireScanner(header)
    while let field = try scanner.next() {
      switch (field.number, field.value) {
      case (2, .content(let name)): proposer.username = Array(name)
      case (3, .varint(let number)): proposer.authRevision = number
      default: break
      }
    }
    return proposer
  }

  /// Reads an `etcdserverpb.Request`. Up to release 3.5, members publish themselves in that way.
  private static func v2Request(
    _ request: UnsafeRawBufferPointer
  ) throws(DecodeError) -> EtcdRequest {
    var (method, path, value) = ("", "", [UInt8]())
    var scanner = WireScanner(request)
    while let field = try scanner.next() {
      switch (field.number, field.value) {
      case (2, .content(let content)): method = String(decoding: content, as: UTF8.self)
      case (3, .content(let content)): path = String(decoding: content, as: UTF8.self)
      case (4, .content(let content)): value = Array(content)
      default: break
      }
    }
    let parts = path.split(separator: "/")
    if parts.first == "1" || parts.first == "2" { return .v2Keys }
    guard method == "PUT", parts.count == 4, parts[0] == "0", parts[1] == "members",
      parts[3] == "attributes", let id = UInt64(parts[2], radix: 16), id != 0,
      let json = try? JSONObject(value), let name = try? json.text("name") ?? "",
      let clientURLs = try? json.texts("clientURLs") ?? []
    else { return .none }
    return .attributes(MemberID(id), name: name, clientURLs: clientURLs)
  }
}
