package import MartletRPC
import NIOCore

/// Takes a plain HTTP request through the interceptors of one event loop. It may be used from any thread, but by one
/// at a time.
package final class InterceptedExchange: Sendable {
  package let request = ClientRequest()
  private let loop: RPCServerLoop

  init(on loop: RPCServerLoop) {
    self.loop = loop
  }

  /// Begins the request, unless that was done by an attempt to respond at once.
  package func begin(_ method: RequestMethod, api: RequestAPI, _ http: HTTPRequest) {
    guard !request.isOpen else { return }
    request.begin(method, api: api, at: loop.clock())
    request.setClient(ClientAddress(http.peer))
    request.enter(.process, at: 0)
    request.bytesIn = http.path.utf8.count + http.query.utf8.count + http.body.count
  }

  package func enter(_ phase: RequestPhase) {
    request.enter(phase, at: loop.clock())
  }

  /// Returns the status of a rejection without any delay. Must be called on the event loop.
  package func admitAtOnce() -> RPCStatus? {
    loop.eventLoop.assertInEventLoop()
    return loop.interceptors.admit(request)
  }

  /// Throws the status of a rejection, after its delay.
  package func admit() async throws(RPCStatus) {
    _ = try await admit(opensWatch: false)
  }

  /// Admits a request that creates a watch, which stays open until the result is released. Throws the status of a
  /// rejection, after its delay.
  package func admitWatch() async throws(RPCStatus) -> InterceptedWatch? {
    try await admit(opensWatch: true)
  }

  private func admit(opensWatch: Bool) async throws(RPCStatus) -> InterceptedWatch? {
    let decide: @Sendable () -> Result<InterceptedWatch?, RPCStatus> = { [self] in
      if let rejection = admitAtOnce() { return .failure(rejection) }
      guard opensWatch else { return .success(nil) }
      return .success(InterceptedWatch(loop.interceptors.openWatch(request), on: loop))
    }
    let eventLoop: any EventLoop = loop.eventLoop
    let verdict = eventLoop.inEventLoop ? decide() : try? await eventLoop.submit(decide).get()
    guard let verdict else { throw .unavailable("the server has stopped") }
    if case .failure = verdict, request.rejectionDelayNanoseconds > 0 {
      try? await Task.sleep(nanoseconds: request.rejectionDelayNanoseconds)
    }
    return try verdict.get()
  }

  /// Ends the request, whose result must be set. It must not be used afterwards.
  package func end() {
    let now = loop.clock()
    guard !loop.eventLoop.inEventLoop else { return loop.interceptors.end(request, at: now) }
    loop.eventLoop.execute { [self] in loop.interceptors.end(request, at: now) }
  }
}

/// The watch of a plain HTTP request. The interceptors see it close when it is released. Thread-safe.
package final class InterceptedWatch: Sendable {
  private let watch: ClientWatch
  private let loop: RPCServerLoop

  fileprivate init(_ watch: ClientWatch, on loop: RPCServerLoop) {
    self.watch = watch
    self.loop = loop
  }

  deinit {
    loop.eventLoop.execute { [loop, watch] in loop.interceptors.watchClosed(watch) }
  }

  package func noteEvent(bytes: Int) {
    loop.eventLoop.execute { [loop, watch] in
      loop.interceptors.watchSent(watch, events: 1, bytes: bytes)
    }
  }
}

extension RPCClient {
  /// For a plain HTTP request that is served with this client's calls. Nil unless the server is in the same process.
  package func makeExchange() -> InterceptedExchange? {
    (localServer as? RPCServer).map { InterceptedExchange(on: $0.loopForLocalCall) }
  }
}
