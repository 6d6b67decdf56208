import MartletBase
import MartletJSON
import MartletRPC
import MartletRPCServer

/// Serves requests below `/v2/keys`.
struct KeysEndpoint: Sendable {
  static let prefix = "/v2/keys"

  let host: any V2Host
  let calls: StoreCalls
  let authorizer: V2Authorizer
  private let counts = KeysStatistics()
  private let writer: NodeWriter
  private let hub: EventHub

  init(host: any V2Host, calls: StoreCalls, authorizer: V2Authorizer) {
    self.host = host
    self.calls = calls
    self.authorizer = authorizer
    writer = NodeWriter(calls)
    hub = EventHub(calls)
  }

  /// `path` is the request's own, decoded.
  func respond(to request: HTTPRequest, path: [UInt8]) async -> HTTPResponse {
    guard let method = KeysRequest.Method(rawValue: request.method) else {
      return .notAllowed("HEAD,GET,PUT,POST,DELETE")
    }
    let node = NodePath(cleaning: path.dropFirst(Self.prefix.utf8.count))
    do throws(KeysError) {
      let form = FormValues(body: request.formBody, query: request.query)
      let wanted = try KeysRequest(method, path: node, form: form)
      let endsInSlash = path.last == UInt8(ascii: "/")
      request.exchange?.request.describe(wanted)
      let permit = try await authorizer.admit(wanted, from: request, endsInSlash: endsInSlash)
      let watch = try await admit(wanted, request.exchange)
      guard !wanted.isWatch else { return try await self.watch(wanted, watch, permit) }
      return try await answer(wanted, request.exchange?.request)
    } catch {
      // A request with a bad form has been neither described nor authenticated.
      if let record = request.exchange?.request, record.rangeCount == 0 {
        record.addNode(node)
        await authorizer.identify(request)
      }
      request.exchange?.request.setResult(error)
      return error.response
    }
  }

  /// Runs the interceptors' admission checks. Returns the intercepted watch, if the request creates
  /// one.
  private func admit(
    _ wanted: KeysRequest,
    _ exchange: InterceptedExchange?
  ) async throws(KeysError) -> InterceptedWatch? {
    do throws(RPCStatus) {
      if wanted.isWatch { return try await exchange?.admitWatch() }
      try await exchange?.admit()
      return nil
    } catch {
      throw KeysError(rejection: error)
    }
  }

  /// The fast path for the most common requests: getting an existing file and setting one, both
  /// without further parameters. Sends nil when `respond` must be called instead. Runs on the event
  /// loop, for requests without a query.
  func respondAtOnce(
    to request: HTTPRequest,
    _ path: NodePath,
    _ send: @escaping (HTTPResponse?) -> Void
  ) {
    guard !host.isAuthEnabled, let method = KeysRequest.Method(rawValue: request.method),
      let wanted = try? KeysRequest(method, path: path, form: FormValues(body: request.formBody))
    else { return send(nil) }
    guard wanted.isPlainSet || method == .get else { return send(nil) }
    let begin = SystemTime.monotonicNanoseconds
    let record: ClientRequest? = request.exchange?.request
    request.exchange?.begin(method == .get ? V2Methods.get : V2Methods.put, api: .v2, request)
    record?.describe(wanted)
    if let rejection = request.exchange?.admitAtOnce() {
      return send(KeysError(rejection: rejection).response)
    }
    guard wanted.isPlainSet else {
      return send(calls.readAtOnce(wanted).map { response(to: wanted, $0, record, begin) })
    }
    record?.enter(.consensus, at: 0)
    writer.setAtOnce(wanted) { result in
      switch result {
      case .success(let event): send(event.map { response(to: wanted, $0, record, begin) })
      case .failure(let error):
        counts.noteFailure(of: wanted, error)
        record?.setResult(error)
        send(error.response)
      }
    }
  }

  private func response(
    to request: KeysRequest,
    _ event: KeysEvent,
    _ record: ClientRequest?,
    _ begin: UInt64
  ) -> HTTPResponse {
    counts.noteSuccess(of: request, since: begin)
    record?.revision = event.index
    return response(event, .bytes(event.json(leavesOutNodes: request.leavesOutNodes)))
  }

  private func response(_ event: KeysEvent, _ body: HTTPResponse.Body) -> HTTPResponse {
    HTTPResponse(
      status: event.isCreation ? 201 : 200,
      headers: headers(index: event.index),
      body: body
    )
  }

  private func answer(
    _ request: KeysRequest,
    _ record: ClientRequest?
  ) async throws(KeysError) -> HTTPResponse {
    if request.writes { record?.enter(.consensus, at: 0) }
    let begin = SystemTime.monotonicNanoseconds
    let event: KeysEvent
    do throws(KeysError) {
      event = try await request.writes ? writer.write(request) : calls.read(request)
      counts.noteSuccess(of: request, since: begin)
    } catch {
      counts.noteFailure(of: request, error)
      throw error
    }
    record?.revision = event.index
    if let share = event.share {
      let listing = ListingWriter(event.node)
      // Too much work for an event loop.
      let length: Int = await withTaskExecutorPreference(globalConcurrentExecutor) {
        listing.length
      }
      record?.bytesOut = length
      return response(event, Self.body(listing, share))
    }
    let text: [UInt8] = event.json(leavesOutNodes: request.leavesOutNodes)
    record?.bytesOut = text.count
    if request.method == .post {
      event.node.path.bytes.withUnsafeBytes { record?.addAttribute("created_key", .text($0)) }
    }
    return response(event, .bytes(text))
  }

  /// Streams a long listing, and holds its share of the memory budget until all of it is written.
  private static func body(_ listing: ListingWriter, _ share: ListBudget.Share) -> HTTPResponse.Body
  {
    .stream { writer in
      var listing = listing
      while let piece = listing.next() { try await writer.write(piece) }
      withExtendedLifetime(share) {}
    }
  }

  /// The response head is sent at once, and the body when there is an event.
  private func watch(
    _ request: KeysRequest,
    _ watch: InterceptedWatch?,
    _ permit: WatchPermit?
  ) async throws(KeysError) -> HTTPResponse {
    // A watch delivers the events that this member applies, so it needs no leader.
    let index = try await calls.currentIndex(isSerializable: true)
    let registration = try await hub.watch(request, index: index, permit: permit)
    counts.noteWatch()
    return HTTPResponse(
      status: 200,
      headers: headers(index: index),
      body: registration.body(reportingTo: watch)
    )
  }

  /// This member's request counts, with the numbers of expirations and watchers.
  var counters: V2Counters {
    var counters = counts.current
    counters.expirations = hub.expirationCount
    counters.watchers = hub.watcherCount
    return counters
  }

  private func headers(index: Int64) -> [(name: String, value: String)] {
    let position = host.raftPosition
    return [
      ("content-type", "application/json"),
      ("x-etcd-index", String(index)),
      ("x-raft-index", String(position.index)),
      ("x-raft-term", String(position.term)),
    ]
  }
}

extension HTTPRequest {
  /// The body when it is a form, as Go's `ParseForm` sees it.
  var formBody: [UInt8]? {
    guard ["PUT", "POST", "PATCH"].contains(method), let type = header("content-type") else {
      return nil
    }
    let name = type.utf8.prefix { $0 != UInt8(ascii: ";") }.filter { $0 != UInt8(ascii: " ") }
    // The bit that lower-case letters have and capitals lack.
    let isForm = name.elementsEqual(Self.formType.utf8) { $0 | 0x20 == $1 }
    return isForm ? body : nil
  }

  private static let formType = "application/x-www-form-urlencoded"
}
