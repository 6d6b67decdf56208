package import MartletRPC

/// Sees every request of a client exactly once. The calls that the server makes to itself in order to serve a request
/// are not requests. Confined to one event loop.
package protocol RequestInterceptor: AnyObject {
  /// Whether `ClientRequest.revision` and the attributes of responses are needed.
  var needsResponses: Bool { get }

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

/// An interceptor that also sees requests before they run.
package protocol AdmittingInterceptor: RequestInterceptor {
  /// Returns a status to reject an authenticated request. Later interceptors are then not asked.
  func admit(_ request: ClientRequest) -> RPCStatus?
}

extension RequestInterceptor {
  package var needsResponses: Bool { false }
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
  private final class Link<Interceptor> {
    let interceptor: Interceptor
    let next: Link?

    init(_ interceptor: Interceptor, next: Link?) {
      self.interceptor = interceptor
      self.next = next
    }

    func admit(_ request: ClientRequest) -> RPCStatus?
    where Interceptor == any AdmittingInterceptor {
      if let rejection = interceptor.admit(request) { return rejection }
      return next?.admit(request)
    }

    func ended(_ request: ClientRequest) where Interceptor == any RequestInterceptor {
      interceptor.ended(request)
      next?.ended(request)
    }
  }

  /// Must not change while a request passes it.
  private struct List<Interceptor> {
    private let owner: Link<Interceptor>?
    let first: Unmanaged<Link<Interceptor>>?

    init(_ interceptors: [Interceptor]) {
      owner = interceptors.reversed().reduce(nil) { Link($1, next: $0) }
      first = owner.map(Unmanaged.passUnretained)
    }
  }

  private var interceptors: [any RequestInterceptor] = [] {
    didSet {
      needsResponses = interceptors.contains { $0.needsResponses }
      all = List(interceptors)
      admitting = List(interceptors.compactMap { $0 as? any AdmittingInterceptor })
    }
  }
  @exclusivity(unchecked) private var all = List<any RequestInterceptor>([])
  @exclusivity(unchecked) private var admitting = List<any AdmittingInterceptor>([])
  @exclusivity(unchecked) private(set) var needsResponses = false

  package init() {}

  /// Must not be called from an interceptor. One that is added late also sees the ends of earlier requests and watches.
  package func add(_ interceptor: any RequestInterceptor) {
    interceptors.append(interceptor)
  }

  /// Must not be called from an interceptor.
  package func remove(where isRemoved: (any RequestInterceptor) -> Bool) {
    interceptors.removeAll(where: isRemoved)
  }

  func removeAll() {
    interceptors = []
  }

  /// Returns the status of a rejection, which also becomes the request's result. A request is offered only once.
  @inline(__always)
  package func admit(_ request: ClientRequest) -> RPCStatus? {
    guard !request.wasOffered else { return nil }
    request.wasOffered = true
    let verdict: RPCStatus? = admitting.first?._withUnsafeGuaranteedRef { $0.admit(request) }
    guard let rejection = verdict else { return nil }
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
    all.first?._withUnsafeGuaranteedRef { $0.ended(request) }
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
