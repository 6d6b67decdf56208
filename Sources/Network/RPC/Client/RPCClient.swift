import MartletBase
package import MartletProto
package import NIOCore
import Synchronization

/// A client of one server. Connects when the first call is made, and again when the connection is lost. Calls
/// may be made from any task. A client that is released without `shutdown` closes its connection when the
/// running calls have ended.
package final class RPCClient: Sendable {
  private enum Target {
    case connection(ClientCore)
    case process(any LocalServer, CallerIdentity)
  }

  private let target: Target

  package init(
    address: RPCAddress,
    group: any EventLoopGroup,
    configuration: RPCClientConfiguration = RPCClientConfiguration()
  ) {
    target = .connection(
      ClientCore(target: address, eventLoop: group.next(), configuration: configuration)
    )
  }

  /// Calls the services of a server in the same process, without a connection. Such calls are checked, counted and
  /// traced like others, and may still be made while the server drains.
  package init(calling server: any LocalServer, as caller: CallerIdentity) {
    target = .process(server, caller)
  }

  /// Nil unless the server is in the same process.
  package var localServer: (any LocalServer)? {
    if case .process(let server, _) = target { server } else { nil }
  }

  /// The connection; nil within the process.
  private var core: ClientCore? {
    if case .connection(let core) = target { core } else { nil }
  }

  /// Whether there was a connection a moment ago.
  package var state: ConnectivityState { core?.latestConnectivity ?? .ready }

  /// The time since the server last sent a part of a response or accepted a connection.
  package var silence: Duration { .nanoseconds(core?.silence.nanoseconds ?? 0) }

  /// Ends the calls that have `CallOptions.isAbandonable` with `status`. The connection stays open, unless that of
  /// `spare` replaces it; it then closes when its other calls have ended.
  package func abandonCalls(_ status: RPCStatus, movingTo spare: RPCClient? = nil) {
    guard let core else { return }
    core.eventLoop.execute {
      if let other = spare?.core { core.takeConnection(of: other) }
      core.abandonCalls(status)
    }
  }

  /// Makes later calls on the connection of `spare`. The present connection closes when its calls have ended.
  package func move(to spare: RPCClient) {
    guard let core, let other = spare.core else { return }
    core.eventLoop.execute { core.takeConnection(of: other) }
  }

  /// A client with a connection of its own to the same address. Nil within the process.
  package func makeSpare() -> RPCClient? {
    core.map { RPCClient(address: $0.target, group: $0.eventLoop, configuration: $0.configuration) }
  }

  /// A larger request is never abandoned: on a slow link, the server is silent until all of it has arrived.
  private static let abandonableBytesMax: Int = 32 << 10

  /// Connects if there is no connection, and returns when there is one. Throws `unavailable` when none
  /// can be made, and `deadlineExceeded` after `timeout`, while the attempt goes on for the calls that
  /// come later.
  package func connect(within timeout: TimeAmount?) async throws(RPCError) {
    guard let core, state != .ready else { return }
    let (_, call) = makeCall(CallOptions(timeout: timeout))
    try await call.done { core.awaitConnection(call) }
  }

  /// One request, one response. Cancelling the task cancels the call.
  package func unary<Request: Message, Response: Message>(
    _ path: MethodPath,
    _ request: Request,
    options: CallOptions = CallOptions()
  ) async throws(RPCError) -> Response {
    let message = Self.encode(request)
    var own = options
    if message.count > Self.abandonableBytesMax { own.isAbandonable = false }
    let (starter, call) = makeCall(own)
    let bytes = try await call.only { starter.start(call, path, options, only: message) }
    return try Self.decode(bytes)
  }

  /// Makes a unary call without a task, for a caller on an event loop of the server that it calls within the process.
  /// `reply` is called on that event loop when the call has ended.
  package func unary<Request: Message, Response: Message>(
    _ path: MethodPath,
    _ request: Request,
    reply: @escaping (Result<Response, RPCError>) -> Void
  ) {
    let (starter, call) = makeCall(CallOptions())
    starter.eventLoop.preconditionInEventLoop()
    starter.start(call, path, CallOptions(), only: Self.encode(request))
    call.take(toEnd: true) { message in
      reply(
        Result { () throws(RPCError) in try Self.decode(ClientCall.only(message.get())) }
      )
    }
  }

  /// One request, a stream of responses. The call is cancelled when the stream is released before its end.
  package func serverStreaming<Request: Message, Response: Message>(
    _ path: MethodPath,
    _ request: Request,
    options: CallOptions = CallOptions(),
    division: ResponseDivision = .messages
  ) async throws(RPCError) -> ResponseStream<Response> {
    let (starter, call) = makeCall(options, division: division)
    let message = Self.encode(request)
    starter.eventLoop.execute { starter.start(call, path, options, only: message) }
    return ResponseStream(owner: CallOwner(call))
  }

  /// A stream of requests and a stream of responses. Also for methods with a single response.
  package func bidirectional<Request: Message, Response: Message>(
    _ path: MethodPath,
    request: Request.Type = Request.self,
    response: Response.Type = Response.self,
    options: CallOptions = CallOptions(),
    division: ResponseDivision = .messages
  ) async throws(RPCError) -> StreamingCall<Request, Response> {
    let (starter, call) = makeCall(options, division: division)
    starter.eventLoop.execute { starter.start(call, path, options) }
    return StreamingCall(owner: CallOwner(call))
  }

  /// Ends all calls and closes the connection.
  package func shutdown() async {
    guard let core else { return }
    // The future of `shutdown` does not fail.
    try? await core.eventLoop.flatSubmit { core.shutdown() }.get()
  }

  /// A call, and where it is to begin.
  func makeCall(
    _ options: CallOptions,
    division: ResponseDivision = .messages
  ) -> (any CallStarter, ClientCall) {
    let (starter, caller): (any CallStarter, CallerIdentity) =
      switch target {
      case .connection(let core): (core, CallerIdentity())
      case .process(let server, let caller): (server.localCallStarter, caller)
      }
    return (starter, ClientCall(starter, options, as: caller, division: division))
  }

  static func encode(_ message: some Message) -> SharedBytes {
    var writer = ByteWriter()
    message.encode(into: &writer)
    return SharedBytes(writer.takeBlock(nextCapacity: 16))
  }

  static func decode<Value: Message>(_ bytes: [UInt8]) throws(RPCError) -> Value {
    do {
      return try bytes.withUnsafeBytes { bytes throws(DecodeError) in try Value(decoding: bytes) }
    } catch {
      throw .invalidResponse("grpc: failed to unmarshal the received message: \(error)")
    }
  }
}

/// Cancels its call when it is released, because the response cannot be read after that.
final class CallOwner: Sendable {
  let call: ClientCall

  init(_ call: ClientCall) {
    self.call = call
  }

  deinit {
    call.cancel()
  }
}

/// The messages of a response stream. There may be one reader at a time. Flow control holds the server back
/// while it is slow.
///
/// The sequence ends by throwing `RPCError` unless the call's status is OK.
package struct ResponseStream<Response: Message>: AsyncSequence, Sendable {
  package typealias Element = Response
  package typealias Failure = RPCError

  let owner: CallOwner

  package struct AsyncIterator: AsyncIteratorProtocol {
    let owner: CallOwner

    package mutating func next() async throws -> Response? {
      try await next(isolation: nil)
    }

    package mutating func next(
      isolation actor: isolated (any Actor)?
    ) async throws(RPCError) -> Response? {
      guard let bytes = try await owner.call.next() else { return nil }
      return try RPCClient.decode(bytes)
    }
  }

  /// Calls `body` with each message until the stream ends. Messages that arrive together cost one change of threads,
  /// whereas the iterator needs one for each.
  package func consume(_ body: (Response) -> Void) async throws(RPCError) {
    while case let batch = try await owner.call.nextBatch(), !batch.isEmpty {
      for bytes in batch { body(try RPCClient.decode(bytes)) }
    }
  }

  /// How many bytes have arrived, including those of an incomplete message, or 0 after the end; and whether the server is
  /// held back because the reader is slow.
  package func input() async -> (bytes: Int, isPaused: Bool) {
    let call = owner.call
    return (try? await call.eventLoop.submit { (call.receivedBytes, call.isPaused) }.get()) ?? (
      0, false
    )
  }

  /// Responses may still be buffered.
  package var hasEnded: Bool { owner.call.hasEnded.load(ordering: .relaxed) }

  /// Cancels the call. Its reader gets `status`.
  package func stop(_ status: RPCStatus) {
    let call = owner.call
    call.eventLoop.execute { call.stop(status) }
  }

  package func makeAsyncIterator() -> AsyncIterator {
    AsyncIterator(owner: owner)
  }

  /// Cancels the call.
  package func cancel() {
    owner.call.cancel()
  }
}

/// A call with a stream of requests.
package struct StreamingCall<Request: Message, Response: Message>: Sendable {
  let owner: CallOwner

  /// The responses.
  package var responses: ResponseStream<Response> { ResponseStream(owner: owner) }

  /// Sends a request, and waits while the server is slow to take them. Without effect when the call has
  /// ended; `responses` then has the error.
  package func send(_ request: Request) async {
    await owner.call.send(RPCClient.encode(request))
  }

  /// Sends a request without waiting, in the order of these calls: requests that the server does not accept
  /// in time accumulate in memory. Without effect when the call has ended.
  package func post(_ request: Request) {
    let call = owner.call
    let message = RPCClient.encode(request)
    call.eventLoop.execute { call.write(message) }
  }

  /// Ends the request stream.
  package func finishSending() {
    let call = owner.call
    call.eventLoop.execute { call.halfClose() }
  }

  /// Waits for the single response of a method that answers when the requests have ended.
  package func response() async throws(RPCError) -> Response {
    try RPCClient.decode(try await owner.call.only {})
  }

  /// Cancels the call.
  package func cancel() {
    owner.call.cancel()
  }
}
