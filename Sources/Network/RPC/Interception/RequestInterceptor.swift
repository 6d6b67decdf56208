/// Sees every request of a client exactly once. The calls that the server makes to itself in order to serve a request
/// are not requests. Confined to one event loop.
package protocol RequestInterceptor: AnyObject {
  /// Whether `ClientRequest.revision` and the attributes of responses are needed.
  var needsResponses: Bool { get }

  /// Returns a status to reject an authenticated request before it runs. Later interceptors are then not asked.
  func admit(_ request: ClientRequest) -> RPCStatus?

  /// Called once, if an interceptor `needsResponses`, when a request with a response stream has passed its permission
  /// checks, and at the latest before its first response.
  func streamStarted(_ request: ClientRequest)

  /// Called for every request, also if it was denied or rejected before this interceptor could admit it.
  func ended(_ request: ClientRequest)

  /// Called after `admit` and before `ended` of the request that has created the watch.
  func watchOpened(_ watch: ClientWatch)
  /// Called once for every opened watch, on the same event loop.
  func watchClosed(_ watch: ClientWatch)
  /// Called when events were sent to a watch.
  func watchSent(_ watch: ClientWatch, events: Int, bytes: Int)
}

extension RequestInterceptor {
  package var needsResponses: Bool { false }
  package func admit(_ request: ClientRequest) -> RPCStatus? { nil }
  package func streamStarted(_ request: ClientRequest) {}
  package func watchOpened(_ watch: ClientWatch) {}
  package func watchClosed(_ watch: ClientWatch) {}
  package func watchSent(_ watch: ClientWatch, events: Int, bytes: Int) {}
}

/// An open watch of a client, with the values of the request that created it. Similar watches may share one instance.
package final class ClientWatch: Sendable {
  package let api: RequestAPI
  package let method: RequestMethod
  package let user: [UInt8]
  package let address: [UInt8]
  /// The beginning of the first key.
  package let key: [UInt8]

  private static let keyBytesMax = 96

  package init(_ request: ClientRequest) {
    api = request.api
    method = request.method
    user = [UInt8](request.user)
    address = [UInt8](request.address)
    key = [UInt8](request.key.prefix(Self.keyBytesMax))
  }
}

/// The interceptors of one event loop, in the order in which they were added. Confined to that loop.
package final class InterceptorChain {
  /// A list of constants is traversed without reference counting, which in an array takes 4 % of a get's time.
  private final class Link {
    let interceptor: any RequestInterceptor
    let next: Link?

    init(_ interceptor: any RequestInterceptor, next: Link?) {
      self.interceptor = interceptor
      self.next = next
    }

    func admit(_ request: ClientRequest) -> RPCStatus? {
      if let rejection = interceptor.admit(request) { return rejection }
      return next?.admit(request)
    }

    func ended(_ request: ClientRequest) {
      interceptor.ended(request)
      next?.ended(request)
    }
  }

  private var interceptors: ContiguousArray<any RequestInterceptor> = [] {
    didSet { first = interceptors.reversed().reduce(nil) { Link($1, next: $0) } }
  }
  @exclusivity(unchecked) private var first: Link?
  @exclusivity(unchecked) private(set) var needsResponses = false

  package init() {}

  /// Must be called before the first request.
  package func add(_ interceptor: any RequestInterceptor) {
    interceptors.append(interceptor)
    if interceptor.needsResponses { needsResponses = true }
  }

  func removeAll() {
    interceptors = []
  }

  /// Returns the status of a rejection, which also becomes the request's result. A request is offered only once.
  package func admit(_ request: ClientRequest) -> RPCStatus? {
    guard !request.wasOffered else { return nil }
    request.wasOffered = true
    guard let rejection = first?.admit(request) else { return nil }
    request.isRejected = true
    request.setResult(rejection)
    return rejection
  }

  func startStream(_ request: ClientRequest) {
    guard needsResponses, !request.isStreaming else { return }
    request.isStreaming = true
    for interceptor in interceptors { interceptor.streamStarted(request) }
  }

  /// Ends a request whose result is set, and clears it.
  package func end(_ request: ClientRequest, at now: UInt64) {
    request.enter(.process, at: now)
    if request.kind == .login { request.attributeLogin() }
    first?.ended(request)
    request.clear()
  }

  /// Opens the watch of an admitted request.
  package func openWatch(_ request: ClientRequest) -> ClientWatch {
    let watch = ClientWatch(request)
    for interceptor in interceptors { interceptor.watchOpened(watch) }
    return watch
  }

  package func watchClosed(_ watch: ClientWatch) {
    for interceptor in interceptors { interceptor.watchClosed(watch) }
  }

  package func watchSent(_ watch: ClientWatch, events: Int, bytes: Int) {
    for interceptor in interceptors { interceptor.watchSent(watch, events: events, bytes: bytes) }
  }
}
