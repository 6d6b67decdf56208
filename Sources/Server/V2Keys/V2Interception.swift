import MartletRPC
import MartletRPCServer

/// The methods of the v2 API as interceptors see them.
enum V2Methods {
  private static let verbs = ["GET", "HEAD", "PUT", "POST", "DELETE"]

  static let watch = RequestMethod(name: "v2/keys/WATCH", kind: .watch, isLongLived: true)
  static let get = RequestMethod(name: "v2/keys/GET", kind: .read)
  static let put = RequestMethod(name: "v2/keys/PUT", kind: .write)
  /// Unknown paths and verbs.
  static let other = RequestMethod(name: "v2/other", kind: .read)

  private static let keys: [String: RequestMethod] = [
    "GET": get, "HEAD": RequestMethod(name: "v2/keys/HEAD", kind: .read), "PUT": put,
    "POST": RequestMethod(name: "v2/keys/POST", kind: .write),
    "DELETE": RequestMethod(name: "v2/keys/DELETE", kind: .delete),
  ]

  /// The other endpoints, each with the kind of its GET requests.
  private static let endpoints: [(prefix: String, methods: [String: RequestMethod])] = [
    ("auth/users", RequestKind.administrative), ("auth/roles", .administrative),
    ("auth/enable", .read), ("members", .read), ("machines", .read), ("stats", .read),
  ].map { name, reading in
    let methods: [(String, RequestMethod)] = verbs.map { verb in
      let kind: RequestKind = verb == "GET" || verb == "HEAD" ? reading : .administrative
      return (verb, RequestMethod(name: "v2/\(name)/\(verb)", kind: kind))
    }
    return (V2API.pathPrefix + name, Dictionary(uniqueKeysWithValues: methods))
  }

  /// `path` is decoded and clean.
  static func method(_ verb: String, path: [UInt8]) -> RequestMethod {
    if V2API.isBelow(KeysEndpoint.prefix, path) { return keys[verb] ?? other }
    return endpoints.first { V2API.isBelow($0.prefix, path) }?.methods[verb] ?? other
  }
}

extension ClientRequest {
  /// Names the node by the client's path, not by its keys in the store.
  func describe(_ wanted: KeysRequest) {
    // An attempt to respond at once has described it already.
    guard rangeCount == 0 else { return }
    addNode(wanted.path)
    if wanted.isRecursive { addAttribute("recursive", .flag(true)) }
    if wanted.isRefresh, wanted.method == .put { kind = .renewal }
    if wanted.isWatch { setMethod(V2Methods.watch) }
  }

  func addNode(_ node: NodePath) {
    let access: Access = kind == .delete ? .delete : kind == .write ? .put : .read
    let path: [UInt8] = node.isRoot ? [UInt8(ascii: "/")] : node.bytes
    path.withUnsafeBytes { addRange($0, UnsafeRawBufferPointer(start: nil, count: 0), access) }
  }

  /// The cause of most errors is left out, because it can contain values.
  func setResult(_ error: KeysError) {
    guard code == .ok else { return }
    let rpcCode: RPCCode =
      switch error.code {
      case .keyNotFound: .notFound
      case .exists: .alreadyExists
      case .compareFailed, .notFile, .notDirectory, .directoryNotEmpty: .failedPrecondition
      case .unauthorized: user.isEmpty ? .unauthenticated : .permissionDenied
      case .eventCleared: .outOfRange
      case .raftInternal: error.isResourceExhausted ? .resourceExhausted : .unavailable
      default: .invalidArgument
      }
    let cause: String? =
      error.code == .raftInternal ? String(decoding: error.cause, as: UTF8.self) : nil
    setResult(RPCStatus(rpcCode, cause ?? "\(error.code.message)"))
  }

  /// Takes the size of the response, and its status unless the result is known.
  func describe(_ response: HTTPResponse) {
    if case .bytes(let body) = response.body { bytesOut = body.count }
    guard code == .ok, response.status >= 400 else { return }
    let rpcCode: RPCCode =
      switch response.status {
      case 401: user.isEmpty ? .unauthenticated : .permissionDenied
      case 403: .failedPrecondition
      case 404, 410: .notFound
      case 405: .unimplemented
      case 409: .alreadyExists
      case 500...: .unavailable
      default: .invalidArgument
      }
    setResult(RPCStatus(rpcCode, "HTTP \(response.status)"))
  }
}

extension HTTPRequest {
  /// Adds a subject of an administrative request for the interceptors, unless it is empty.
  func noteSubject(_ name: StaticString, _ texts: [String]?) {
    guard let texts, !texts.isEmpty else { return }
    exchange?.request.addAttribute(name, text: texts.joined(separator: ","))
  }
}
