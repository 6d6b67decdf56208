import DequeModule
import MartletBase
import MartletHTTP2
import MartletRPC
import NIOCore

/// The waiting requests of a connection whose client leaves answers unread. They are not handed to their
/// services yet, so that unread answers do not fill the memory.
struct HeldRequests {
  struct Request {
    var call: CallID
    var message: SharedBytes

    /// The approximate memory that a waiting request takes, in bytes.
    var byteCount: Int { message.count + 256 }
  }

  private var requests: Deque<Request> = []
  private(set) var byteCount = 0
  /// Whether `releaseHeld` is due.
  var isCheckScheduled = false

  var isEmpty: Bool { requests.isEmpty }

  mutating func append(_ request: Request) {
    requests.append(request)
    byteCount += request.byteCount
  }

  mutating func popFirst() -> Request? {
    guard let request = requests.popFirst() else { return nil }
    byteCount -= request.byteCount
    // Frees the storage, which may have grown large.
    if requests.isEmpty { requests = [] }
    return request
  }

  /// Forgets those for which `isWanted` is false.
  mutating func keep(_ isWanted: (CallID) -> Bool) {
    requests.removeAll { !isWanted($0.call) }
    byteCount = requests.reduce(0) { $0 + $1.byteCount }
  }
}

extension ServerConnection {
  /// Whether further calls, except those with a request stream, must wait, because the client has left too
  /// much unread or because earlier calls still wait.
  @inline(__always)
  var mustWait: Bool {
    (http2?.bufferedBytes ?? 0) > loop.configuration.bufferedBytesPerConnectionMax
      || !held.isEmpty
  }

  /// Keeps the request of a call, which is handed to its service later.
  func hold(_ slot: CallSlot, _ message: UnsafeRawBufferPointer) {
    let bytesMax = loop.configuration.bufferedBytesPerConnectionMax
    if held.byteCount + message.count > bytesMax {
      held.keep { loop.runningSlot($0) != nil }
    }
    guard held.byteCount + message.count <= bytesMax else {
      // This is etcd's text, which its clients recognise.
      return loop.end(slot, .resourceExhausted("etcdserver: too many requests"))
    }
    slot.hasMessage = true
    held.append(HeldRequests.Request(call: slot.id, message: SharedBytes(copying: message)))
  }

  /// Checks in a later tick whether waiting requests can continue, because something may have been sent. Not
  /// at once, because the connection is in the middle of its work.
  func scheduleHeldCheck() {
    guard !held.isCheckScheduled else { return }
    held.isCheckScheduled = true
    loop.eventLoop.assumeIsolatedUnsafeUnchecked().execute {
      self.held.isCheckScheduled = false
      self.releaseHeld()
    }
  }

  private func releaseHeld() {
    let bytesMax = loop.configuration.bufferedBytesPerConnectionMax / 2
    while let http2, http2.bufferedBytes <= bytesMax, let request = held.popFirst() {
      guard let slot = loop.runningSlot(request.call) else { continue }
      request.message.withUnsafeBytes { loop.hand(slot, loop.methods[slot.method], $0) }
    }
    loop.flush()
  }
}
