import MartletBase
package import MartletInternalProto
import MartletProto
import MartletRPC
package import MartletRPCServer

/// Serves the v3 API as JSON over plain HTTP: `POST /v3/kv/put` and the rest of the routes in the
/// service tables, each of them over a WebSocket too.
///
/// Each request becomes a call of the server's own services, so that it is checked, ordered and counted as any other. All work on JSON is done in the request's task, never
/// on an event loop. Thread-safe.
package final class JSONGatewayHandler: Sendable {
  private let routes: [String: MethodDescriptor]
  private let server: RPCServer
  let load: GatewayLoad

  /// The prefix of all paths of the gateway.
  package static let pathPrefix = "/v3/"

  /// `server` has the services.
  package init(
    services: [ServiceDescriptor],
    server: RPCServer,
    limits: GatewayLimits = GatewayLimits()
  ) {
    self.server = server
    load = GatewayLoad(limits)
    var routes: [String: MethodDescriptor] = [:]
    for method in services.flatMap(\.methods) {
      for route in method.jsonRoutes { routes[route] = method }
    }
    self.routes = routes
  }

  /// Every path that is served, sorted.
  package var paths: [String] { routes.keys.sorted() }

  /// Whether a request is a stream of messages, so that the response begins before the request
  /// ends.
  package func answersWhileReading(method: String, path: String) -> Bool {
    method == "POST" && routes[path]?.isClientStreaming == true
  }

  /// Whether the call at `path` waits for a lock, an election or changes.
  package func waitsForEvent(path: String) -> Bool {
    routes[path].map { Self.waitingMethods.contains($0.path) } ?? false
  }

  private static let waitingMethods: Set<String> = [
    "/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign", "/v3electionpb.Election/Observe",
    "/etcdserverpb.Watch/Watch", "/martletpb.Permissions/Changes",
  ]

  /// Answers a request, whose path must have been percent-decoded. When the task is cancelled, so
  /// is the call that was made for the request.
  package func respond(to request: HTTPRequest) async -> HTTPResponse {
    guard WebSocketHandshake.isAsked(for: request) else { return await answer(request) }
    return WebSocketHandshake.response(to: request) { channel in
      try WebSocketSession(gateway: self, request: request).start(on: channel)
    }
  }

  /// Answers a plain HTTP request, or one that a `WebSocketSession` has made from its handshake.
  func answer(_ request: HTTPRequest) async -> HTTPResponse {
    guard let method = routes[request.path] else {
      return GatewayResponse.error(RPCStatus(.notFound, "Not Found"))
    }
    guard request.method == "POST" else {
      return GatewayResponse.error(.unimplemented("Method Not Allowed"))
    }
    guard let share = load.admit(bodyBytes: request.body.count) else {
      return GatewayResponse.error(.resourceExhausted("etcdserver: too many requests"))
    }
    let options: CallOptions
    do throws(RPCStatus) {
      options = try GatewayMetadata.options(request)
    } catch {
      return GatewayResponse.error(error)
    }
    if method.isServerStreaming || method.isClientStreaming {
      return await stream(method, request, options, share)
    }
    return await unary(method, request, options, share)
  }

  private func client(for request: HTTPRequest) -> RPCClient {
    var caller = CallerIdentity(address: request.peer, api: .json)
    caller.serial = request.identity?.serial
    caller.relayed = request.relayed
    // A token takes precedence, even one that `GatewayMetadata` drops as malformed.
    if request.header("authorization") == nil { caller.commonName = request.certificateUser }
    return RPCClient(calling: server, as: caller)
  }

  private func unary(
    _ method: MethodDescriptor,
    _ request: HTTPRequest,
    _ options: CallOptions,
    _ share: GatewayLoad.Share
  ) async -> HTTPResponse {
    var messages = GatewayRequestMessages(method.request, of: request, share)
    do {
      let message = try await messages.next() ?? []
      let reply = try await client(for: request).unaryArriving(
        MethodPath(method.path),
        RawMessage(message),
        options: options
      )
      guard reply.isWhole else {
        return GatewayResponse.message(method.response, arriving: reply, share)
      }
      return GatewayResponse.message(try Transcoder.json(method.response, of: reply.beginning))
    } catch let error as Transcoder.InputError {
      return GatewayResponse.error(.invalidArgument(error.description))
    } catch {
      return GatewayResponse.error(Self.status(error))
    }
  }

  private func stream(
    _ method: MethodDescriptor,
    _ request: HTTPRequest,
    _ options: CallOptions,
    _ share: GatewayLoad.Share
  ) async -> HTTPResponse {
    var messages = GatewayRequestMessages(method.request, of: request, share)
    do {
      let first = try await messages.next()
      let client = client(for: request)
      let path = MethodPath(method.path)
      let responses: ResponseStream<RawMessage>
      let sender: Task<Void, Never>?
      if method.isClientStreaming {
        let call: StreamingCall<RawMessage, RawMessage> = try await client.bidirectional(
          path,
          options: options,
          division: StreamLines.division(for: method.response, load.limits)
        )
        responses = call.responses
        sender = Self.send(first, then: messages, on: call)
      } else {
        responses = try await client.serverStreaming(
          path,
          RawMessage(first ?? []),
          options: options,
          division: StreamLines.division(for: method.response, load.limits)
        )
        sender = nil
      }
      let session = GatewayStream(method.response, responses, sender, share)
      return await session.response()
    } catch let error as Transcoder.InputError {
      // As in etcd's gateway, an invalid message gets `unknown` in a stream of requests, else
      // `invalidArgument`.
      let code: RPCCode = method.isClientStreaming ? .unknown : .invalidArgument
      return GatewayResponse.error(RPCStatus(code, error.description))
    } catch {
      return GatewayResponse.streamError(Self.status(error))
    }
  }

  /// Sends the messages in the request's body, as fast as the service accepts them. As in etcd's
  /// gateway, the body is ignored from the first invalid message on.
  private static func send(
    _ first: [UInt8]?,
    then rest: GatewayRequestMessages,
    on call: StreamingCall<RawMessage, RawMessage>
  ) -> Task<Void, Never> {
    Task {
      var rest = rest
      var message = first
      while let bytes = message, !Task.isCancelled {
        await call.send(RawMessage(bytes))
        message = try? await rest.next()
      }
      call.finishSending()
    }
  }

  static func status(_ error: any Error) -> RPCStatus {
    switch error {
    case let error as RPCError: error.status
    case let error as DecodeError: .internal("\(error)")
    default: RPCStatus(.unknown, "\(error)")
    }
  }
}
