import MartletBase
import MartletInternalProto
import MartletJSON
import MartletProto

/// An `etcdserverpb.Request`.
struct V2Request {
  var method = ""
  var path: EtcdV2Store.Path = []
  var value: [UInt8] = []
  var isDirectory = false
  var previousValue: [UInt8] = []
  var previousIndex: UInt64 = 0
  var previousExists: Bool?
  var expiration: Int64 = 0
  var isRecursive = false
  var time: Int64 = 0
  var isRefresh = false

  /// The field of an `InternalRaftRequest` that has a v2 request.
  static let field = 2
  private static let methods = ["PUT", "POST", "DELETE", "QGET", "SYNC", "GET", "HEAD"]

  /// Reads the request of an entry whose `field` has `content`. Releases up to 3.5 also write bare requests, in which
  /// that field is the method.
  init(_ content: UnsafeRawBufferPointer, in entry: UnsafeRawBufferPointer) throws(DecodeError) {
    let isBare = Self.methods.contains { $0.utf8.elementsEqual(content) }
    var scanner = WireScanner(isBare ? entry : content)
    while let field = try scanner.next() {
      switch (field.number, field.value) {
      case (2, .content(let content)): method = String(decoding: content, as: UTF8.self)
      case (3, .content(let content)): path = EtcdV2Store.path(content)
      case (4, .content(let content)): value = Array(content)
      case (5, .varint(let number)): isDirectory = number != 0
      case (6, .content(let content)): previousValue = Array(content)
      case (7, .varint(let number)): previousIndex = number
      case (8, .varint(let number)): previousExists = number != 0
      case (9, .varint(let number)): expiration = Int64(bitPattern: number)
      case (12, .varint(let number)): isRecursive = number != 0
      case (15, .varint(let number)): time = Int64(bitPattern: number)
      case (17, .varint(let number)): isRefresh = number != 0
      default: break
      }
    }
  }

  var compares: Bool { previousIndex != 0 || !previousValue.isEmpty }

  func matches(_ node: EtcdV2Store.Node) -> Bool {
    !node.isDirectory && (previousIndex == 0 || previousIndex == UInt64(node.modifiedIndex))
      && (previousValue.isEmpty || previousValue == node.value)
  }

  /// etcd makes a new node permanent if its expiration time is before the year 2000, as after an overflow.
  var expirationOfNewNode: Int64 { expiration < 946_684_800_000_000_000 ? 0 : expiration }
}

// Applies entries of etcd's log as releases 3.4 and 3.5 do.
extension EtcdV2Store {
  private static let versionPath = path("/0/version".utf8)

  func apply(_ entry: EtcdEntry) throws(DecodeError) {
    guard entry.type == EtcdEntry.normalType else {
      return apply(try Raftpb.ConfChange(decoding: entry.data))
    }
    var scanner = WireScanner(entry.data)
    while let field = try scanner.next() {
      guard case .content(let content) = field.value else { continue }
      switch field.number {
      case V2Request.field:
        return apply(try V2Request(content, in: entry.data))
      case 1300:
        let version = try Membershippb.ClusterVersionSetRequest(decoding: content).ver
        return create(Self.versionPath, value: Array(version.utf8), replaces: true)
      case 1301:
        let id = try Membershippb.ClusterMemberAttrSetRequest(decoding: content).memberID
        return publish(Self.member(id))
      default: break
      }
    }
  }

  private func apply(_ request: V2Request) {
    switch request.method {
    case "SYNC":
      expire(through: request.time)
    case "POST":
      let number = String(index + 1)
      let name = String(repeating: "0", count: 20 - number.utf8.count) + number
      create(request.path + [Array(name.utf8)], request, value: request.value, replaces: false)
    // The top-level directories are read-only.
    case "PUT" where request.path.count > 1:
      put(request)
    case "DELETE" where request.path.count > 1:
      guard let node = node(at: request.path) else { return }
      let mayDelete =
        request.compares
        ? request.matches(node)
        : !node.isDirectory || request.isRecursive
          || (request.isDirectory && node.children?.isEmpty == true)
      if mayDelete { delete(node) }
    default: break
    }
  }

  private func put(_ request: V2Request) {
    let path = request.path
    if request.previousExists == false {
      return create(path, request, value: request.value, replaces: false)
    }
    if path.count == 4, path.starts(with: Self.path("/0/members".utf8)) {
      return publish(Array(path.prefix(3)))
    }
    let existing = node(at: path)
    guard let value = request.isRefresh ? existing?.value : request.value else { return }
    guard request.compares || request.previousExists == true else {
      return create(path, request, value: value, replaces: true)
    }
    guard let existing, !request.compares || request.matches(existing) else { return }
    if existing.isDirectory, !request.value.isEmpty || !updatesDirectories { return }
    update(existing, value: value, expiration: request.expiration < 0 ? 1 : request.expiration)
  }

  /// etcd 3.5 rejects every update of a directory, including its TTL.
  private var updatesDirectories: Bool {
    node(at: Self.versionPath)?.value.starts(with: "3.5.".utf8) != true
  }

  private func create(_ path: Path, _ request: V2Request, value: [UInt8], replaces: Bool) {
    create(
      path,
      value: request.isDirectory ? nil : value,
      expiration: request.expirationOfNewNode,
      replaces: replaces
    )
  }

  // MARK: Membership, which matters only because its changes take indexes

  private static let raftAttributes = Array("raftAttributes".utf8)

  private static func member(_ id: UInt64, in directory: String = "members") -> Path {
    path("/0/\(directory)/\(String(id, radix: 16))".utf8)
  }

  private func publish(_ member: Path) {
    guard node(at: member) != nil else { return }
    create(member + [Array("attributes".utf8)], value: [], replaces: true)
  }

  private struct Peer {
    var urls: [String]
    var isLearner: Bool
    var isPromotion: Bool

    init(_ bytes: [UInt8]) {
      let fields: EtcdMember.Fields? = try? JSONDocument.decode(EtcdMember.Fields.self, from: bytes)
      urls = fields?.peerURLs ?? []
      isLearner = fields?.isLearner ?? false
      isPromotion = fields?.isPromote ?? false
    }

    var encoded: [UInt8] {
      let json: JSONValue = [
        "isLearner": isLearner ? .bool(true) : nil, "peerURLs": .strings(urls),
      ]
      return json.encoded()
    }
  }

  private func apply(_ change: Raftpb.ConfChange) {
    let path = Self.member(change.nodeID)
    let removed = Self.member(change.nodeID, in: "removed_members")
    guard node(at: removed) == nil else { return }
    let member = node(at: path)
    var own = member?.children?[Self.raftAttributes].map { Peer($0.value) }
    let others = (node("/0/members")?.children ?? [:]).values.filter { $0 !== member }
      .compactMap { $0.children?[Self.raftAttributes] }.map { Peer($0.value) }
    let wanted = Peer(change.context)
    let isTaken = others.contains { other in other.urls.contains { wanted.urls.contains($0) } }
    switch change.type {
    case .confChangeRemoveNode:
      guard let member else { return }
      delete(member)
      return create(removed, value: [], replaces: false)
    case .confChangeUpdateNode:
      guard !isTaken else { return }
      own?.urls = wanted.urls
    case _ where wanted.isPromotion:
      guard own?.isLearner == true else { return }
      own?.isLearner = false
    default:
      // These releases allow one learner.
      guard member == nil, !isTaken, !(wanted.isLearner && others.contains { $0.isLearner })
      else { return }
      own = wanted
    }
    if let own { create(path + [Self.raftAttributes], value: own.encoded, replaces: true) }
  }
}
