import MartletBase
package import NIOCore

/// Starts the calls of an `RPCClient`: on the connection to a server, or at the process's own
/// server.
package protocol CallStarter: AnyObject, Sendable {
  /// The event loop of the calls.
  var eventLoop: any EventLoop { get }
  /// How many bytes of a response stream may wait for their reader before the server is held back.
  var inputBufferedBytesMax: Int { get }

  /// Begins a call. On its event loop.
  func start(_ call: ClientCall, _ path: MethodPath, _ options: CallOptions)
}

/// A server whose services are called within its process.
package protocol LocalServer: AnyObject, Sendable {
  /// Where the next call of the current thread begins.
  var localCallStarter: any CallStarter { get }
}

extension CallStarter {
  /// Begins a call with a single request.
  func start(
    _ call: ClientCall,
    _ path: MethodPath,
    _ options: CallOptions,
    only request: SharedBytes
  ) {
    start(call, path, options)
    call.write(request)
    call.halfClose()
  }
}

/// Takes the requests of one call that has begun, on its event loop. Nothing has an effect when the call has ended.
package protocol RequestOutput {
  /// Whether the server takes requests fast enough.
  var isWritable: Bool { get }
  func send(_ message: UnsafeRawBufferPointer)
  /// Ends the request stream.
  func halfClose()
  /// Holds the server's responses back, or lets them come.
  func setPaused(_ isPaused: Bool)
  func cancel()
}

/// A call on a connection.
struct ConnectionCall: RequestOutput {
  let connection: ClientLoopConnection
  let id: CallID

  var isWritable: Bool { connection.isWritable(id) }
  func send(_ message: UnsafeRawBufferPointer) { connection.send(id, message) }
  func halfClose() { connection.halfClose(id) }
  func setPaused(_ isPaused: Bool) { connection.setPaused(id, isPaused) }
  func cancel() { connection.cancel(id) }
}
