import MartletBase
import MartletInternalProto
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

  /// The field of an `InternalRaftRequest` that has the header.
  private static let headerField = 100

  /// Reads an entry's data. Throws when it is not in protobuf's wire format.
  init(_ data: UnsafeRawBufferPointer) throws(DecodeError) {
    var proposer = Proposer(username: [], authRevision: 0)
    var found: (operation: ReplicatedOperation, content: UnsafeRawBufferPointer)?
    var scanner = WireScanner(data)
    while let field = try scanner.next() {
      guard case .content(let content) = field.value else { continue }
      switch field.number {
      case V2Request.field:
        self = Self.classify(try V2Request(content, in: data))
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

  /// Up to release 3.5, members also publish themselves with v2 requests.
  private static func classify(_ request: V2Request) -> EtcdRequest {
    let parts = request.path.map { String(decoding: $0, as: UTF8.self) }
    if parts.first == "1" || parts.first == "2" { return .v2Keys }
    guard request.method == "PUT", parts.count == 4, parts[0] == "0", parts[1] == "members",
      parts[3] == "attributes", let id = UInt64(parts[2], radix: 16), id != 0,
      let fields = try? JSONDocument.decode(EtcdMember.Fields.self, from: request.value)
    else { return .none }
    return .attributes(MemberID(id), name: fields.name ?? "", clientURLs: fields.clientURLs ?? [])
  }
}
