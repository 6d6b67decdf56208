package import MartletInternalProto
package import MartletProto
import MartletRPC

/// One method of a service, as clients name it.
package struct MethodInfo: Sendable {
  /// The path of its requests: `/etcdserverpb.KV/Put`.
  package let path: String
  package let requestStreaming: Bool
  package let responseStreaming: Bool

  package init(path: String, requestStreaming: Bool, responseStreaming: Bool) {
    self.path = path
    self.requestStreaming = requestStreaming
    self.responseStreaming = responseStreaming
  }

  package static func all(of service: ServiceDescriptor) -> [MethodInfo] {
    service.methods.map {
      MethodInfo(
        path: $0.path,
        requestStreaming: $0.isClientStreaming,
        responseStreaming: $0.isServerStreaming
      )
    }
  }
}

/// What the generated protocols of services have in common. Everything is called on the event loop that the service's
/// dispatcher is registered with, and a request is valid only during the call that hands it over.
///
/// Of a method with a request stream, `…Started` is called when a call has begun, and `…Ended` when its client has sent
/// the last message.
package protocol CallService: AnyObject {
  /// A call is over before it was answered; its ID is stale when this returns.
  func callCancelled(_ call: ServerCall)
}

/// Hands the calls of one service to the code that answers them.
///
/// All functions run on the event loop of the `RPCServerLoop` that the dispatcher is registered
/// with. `method` is the method's place in `methods`.
package protocol ServiceDispatcher {
  static var methods: [MethodInfo] { get }

  /// A call of a method with a request stream has begun; not called for other methods, whose calls
  /// begin with `receive`.
  func start(_ method: Int, _ call: ServerCall)

  /// A whole request message has arrived. `message`, and what is decoded into `arena`, are valid
  /// only until this returns. The call ends if the message cannot be decoded.
  func receive(
    _ method: Int,
    _ message: UnsafeRawBufferPointer,
    _ call: ServerCall,
    _ arena: Arena
  ) throws(DecodeError)

  /// The client has sent its last message; called for methods with a request stream only.
  func halfClose(_ method: Int, _ call: ServerCall)

  /// The call has ended before it was answered: the client cancelled it, its connection is gone,
  /// its deadline has passed or the client violated the protocol. Called only after `start` or
  /// `receive`. Nothing can be sent to the call during this; its ID is invalid when this returns.
  func cancel(_ method: Int, _ call: ServerCall)
}

extension ServiceDispatcher {
  package func start(_ method: Int, _ call: ServerCall) {
    preconditionFailure("method \(method) takes no stream")
  }

  package func halfClose(_ method: Int, _ call: ServerCall) {
    preconditionFailure("method \(method) takes no stream")
  }
}

/// A message of a request, decoded in place. Valid only during the call that hands it over.
package struct IncomingMessage<View: MessageView> {
  package let view: View
  /// The message as it came, still encoded.
  package let bytes: UnsafeRawBufferPointer

  @inline(__always)
  init(_ bytes: UnsafeRawBufferPointer, in arena: Arena) throws(DecodeError) {
    view = try View(decoding: bytes, in: arena)
    self.bytes = bytes
  }
}

/// Wraps a dispatcher in a class, so that calling it costs a virtual method call and no existential.
class ServiceBox {
  func start(_ method: Int, _ call: ServerCall) {}
  func receive(
    _ method: Int,
    _ message: UnsafeRawBufferPointer,
    _ call: ServerCall,
    _ arena: Arena
  ) {}
  func halfClose(_ method: Int, _ call: ServerCall) {}
  func cancel(_ method: Int, _ call: ServerCall) {}
}

final class DispatcherBox<Dispatcher: ServiceDispatcher>: ServiceBox {
  private let dispatcher: Dispatcher

  init(_ dispatcher: Dispatcher) {
    self.dispatcher = dispatcher
  }

  override func start(_ method: Int, _ call: ServerCall) {
    dispatcher.start(method, call)
  }

  override func receive(
    _ method: Int,
    _ message: UnsafeRawBufferPointer,
    _ call: ServerCall,
    _ arena: Arena
  ) {
    do throws(DecodeError) {
      try dispatcher.receive(method, message, call, arena)
    } catch {
      call.finish(.malformedRequest(error))
    }
  }

  override func halfClose(_ method: Int, _ call: ServerCall) {
    dispatcher.halfClose(method, call)
  }

  override func cancel(_ method: Int, _ call: ServerCall) {
    dispatcher.cancel(method, call)
  }
}
