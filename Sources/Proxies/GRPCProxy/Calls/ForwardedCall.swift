import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer

/// A call with a single request that is forwarded to a server, and whose answer or stream of answers is
/// passed back. Confined to the event loop.
final class ForwardedCall: UpstreamSink {
  private unowned let proxy: ProxyLoop
  let call: ServerCall
  let method: ProxiedMethod
  /// The request as it is sent to the server, with the namespace added to its keys.
  let request: SharedBytes
  let effect: CacheEffect
  /// The value of the cache's `epoch` when the call was forwarded.
  let epoch: UInt64
  var upstream: UpstreamCall?
  /// How many responses were rejected because their revision was too old.
  var staleAnswers = 0
  private var answer: SharedBytes?
  /// Set when a response from the server could not be decoded; the client then gets this status.
  private var failure: RPCStatus?

  init(
    _ proxy: ProxyLoop,
    _ call: ServerCall,
    _ method: ProxiedMethod,
    _ request: SharedBytes,
    _ effect: CacheEffect,
    epoch: UInt64
  ) {
    self.proxy = proxy
    self.call = call
    self.method = method
    self.request = request
    self.effect = effect
    self.epoch = epoch
  }

  func upstreamReceived(_ message: UnsafeRawBufferPointer) {
    if failure == nil, proxy.decodesResponses {
      failure = proxy.upstream.memory.refusal(toDecode: message)
    }
    guard failure == nil else { return }
    do throws(DecodeError) {
      let message = try proxy.namespace.removePrefix(message, of: method.kind)
      if method.info.responseStreaming {
        pass(message)
      } else {
        answer = message
      }
    } catch {
      failure = .internal("grpc: failed to unmarshal the received message: \(error)")
    }
  }

  /// Passes a message of a stream to the client. While the client is slow, the server's stream is
  /// paused.
  private func pass(_ message: SharedBytes) {
    call.send(message: message)
    guard !call.isWritable else { return }
    upstream?.setPaused(true)
    call.whenWritable { [weak self] _ in self?.upstream?.setPaused(false) }
  }

  func upstreamEnded(_ end: CallEnd) {
    let status = end.status == .ok ? failure ?? .ok : end.status
    upstream = nil
    let answer = answer
    self.answer = nil
    proxy.ended(self, answer: answer, status)
  }
}
