import DequeModule
public import MartletBase
import NIOCore

/// One stream of a connection, confined to the connection's event loop.
///
/// Objects are pooled: after `streamClosed` the same object serves another stream. Code that may
/// answer after the stream's end must therefore keep the `id`, which is never reused on a
/// connection.
@usableFromInline
package final class HTTP2Stream {
  /// The error code with which a stream closes whose request has never left this side. HTTP/2 does not assign it.
  package static let notSentCode: UInt32 = .max

  // Allocated outside the object, so that nghttp2 can keep its address, and so that accesses need
  // neither exclusivity checks nor reference counting.
  @usableFromInline let state: UnsafeMutablePointer<StreamState>

  init() {
    state = .allocate(capacity: 1)
    state.initialize(to: StreamState(object: .passUnretained(self)))
  }

  deinit {
    state.deinitialize(count: 1)
    state.deallocate()
  }

  /// The stream's ID on its connection.
  @inlinable
  package var id: Int32 { state.pointee.id }

  /// For the delegate's own use. It is 0 when a stream opens.
  @inlinable
  package var tag: Int {
    get { state.pointee.tag }
    set { state.pointee.tag = newValue }
  }

  /// Outgoing bytes of body that have not been framed yet.
  @inlinable
  package var bufferedBytes: Int { state.pointee.bufferedBytes }

  /// Bytes of body handed to the delegate and not consumed yet.
  package var unconsumedBytes: Int { state.pointee.unconsumedBytes }

  /// Bytes of body that have arrived.
  package var receivedBytes: Int { state.pointee.bodyBytesReceived }

  /// False from when the outgoing buffer reaches its high mark until it falls below the low one;
  /// then `streamWritable` is called.
  @inlinable
  package var isWritable: Bool { !state.pointee.flags.contains(.aboveHigh) }
}

/// A session's state for one stream.
@usableFromInline
struct StreamState: ~Copyable {
  @usableFromInline var id: Int32 = 0
  @usableFromInline var flags: StreamFlags = []
  @usableFromInline var tag = 0
  /// The outgoing bytes that follow those in `blocks`. The first `sentOffset` of them have been framed.
  @usableFromInline var outgoing: ByteWriter = ByteWriter(
    capacity: StreamState.outgoingBytesInitial
  )
  /// Outgoing bytes not framed yet, here and in `blocks`.
  @usableFromInline var bufferedBytes = 0
  var sentOffset = 0
  /// Outgoing bytes that are kept by reference.
  var blocks: Deque<SharedBytes> = []
  /// Whether `blocks` has grown beyond `blocksKeptMax`, so that its storage is freed when it is empty.
  private var hadManyBlocks = false
  private static let blocksKeptMax = 16
  /// Framed bytes of the first block.
  var blockOffset = 0

  /// Bytes handed to the delegate and not consumed.
  var unconsumedBytes = 0
  /// Bytes consumed and not yet reported to nghttp2.
  var unreportedBytes = 0
  /// Bytes consumed and reported.
  var reportedBytes: Int = 0
  /// Size of the header block being received.
  var headerListBytes = 0
  /// The content-length of the request being received; negative without one.
  var bodyBytesDeclared = -1
  var bodyBytesReceived = 0

  /// Keeps the memory of the headers alive, to which nghttp2 has pointers.
  var headersOwner: HeaderBlockOwner?
  var trailers: HeaderBlock?

  /// When a request's first header field came (server).
  var openedAt = NIODeadline.uptimeNanoseconds(0)

  /// This stream's place in the session's list.
  var index = 0
  /// The object that represents the stream; it owns this memory.
  let object: Unmanaged<HTTP2Stream>
  /// The next free stream while this one is pooled.
  var nextFree: UnsafeMutablePointer<StreamState>?

  /// The buffer that a stream starts with.
  static let outgoingBytesInitial = 512
  /// The largest buffer that goes back to the pool.
  static let outgoingBytesPooledMax = 4 << 10

  init(object: Unmanaged<HTTP2Stream>) {
    self.object = object
  }
}

/// The Boolean parts of a stream's state.
///
/// An open stream is `live`; a pooled one has no flags. Our side goes from nothing to `headersSent` and then
/// `localEnded`, and each includes the one before. The peer's side ends with `remoteEnded`. After `reset` nothing
/// more is sent and nothing that arrives is handed to the delegate. The stream closes when both sides have ended or it
/// was reset, once nghttp2 has sent what was left.
@usableFromInline
struct StreamFlags: OptionSet, Sendable {
  @usableFromInline let rawValue: UInt32

  @usableFromInline
  init(rawValue: UInt32) {
    self.rawValue = rawValue
  }

  /// Between opening and `streamClosed`.
  @usableFromInline static let live = StreamFlags(rawValue: 1 << 0)
  /// The delegate has heard of the stream, so it must hear of its end.
  static let announced = StreamFlags(rawValue: 1 << 1)
  /// Our headers have been passed to nghttp2.
  static let headersSent = StreamFlags(rawValue: 1 << 2)
  /// No more of our body follows what is buffered.
  static let localEnded = StreamFlags(rawValue: 1 << 3)
  /// nghttp2 has found nothing to send and waits for `nghttp2_session_resume_data`.
  static let deferred = StreamFlags(rawValue: 1 << 4)
  /// The peer has ended its side of the stream.
  @usableFromInline static let remoteEnded = StreamFlags(rawValue: 1 << 5)
  /// The outgoing buffer has reached its high mark and not yet fallen below the low one.
  @usableFromInline static let aboveHigh = StreamFlags(rawValue: 1 << 6)
  /// We have asked nghttp2 to reset the stream.
  static let reset = StreamFlags(rawValue: 1 << 7)
  /// The header block being received is a 1xx response.
  static let informational = StreamFlags(rawValue: 1 << 8)
  /// The final response's headers have come.
  static let responded = StreamFlags(rawValue: 1 << 9)
  /// The stream is in `writableStreams`, for which `streamWritable` is due.
  static let writableDue = StreamFlags(rawValue: 1 << 10)
  /// Which fields of a request's head have arrived; `regularSeen` stands for all that are not pseudo headers.
  static let methodSeen = StreamFlags(rawValue: 1 << 11)
  static let schemeSeen = StreamFlags(rawValue: 1 << 12)
  static let pathSeen = StreamFlags(rawValue: 1 << 13)
  static let authoritySeen = StreamFlags(rawValue: 1 << 14)
  static let regularSeen = StreamFlags(rawValue: 1 << 15)
  /// The stream has had much to send at once, so its frames are interleaved with those of others.
  static let bulky = StreamFlags(rawValue: 1 << 16)
  /// The stream is one of `HTTP2Configuration.wideStreams`.
  static let wide: StreamFlags = StreamFlags(rawValue: 1 << 17)
}

extension StreamState {
  /// Bytes of at least `blockBytesMin` are kept by reference instead of being copied. When `outgoing` holds
  /// `sealBytesMin`, its content becomes a block, so that its memory is freed as soon as it is framed.
  static let blockBytesMin = 8 << 10
  static let sealBytesMin = 64 << 10

  mutating func append(_ bytes: SharedBytes) {
    bufferedBytes += bytes.count
    guard bytes.count >= Self.blockBytesMin else {
      bytes.withUnsafeBytes { outgoing.append($0) }
      return
    }
    seal()
    blocks.append(bytes)
  }

  /// Turns the content of `outgoing` into a block when it is large. Called between writes.
  mutating func sealIfLarge() {
    if outgoing.count >= Self.sealBytesMin { seal() }
  }

  private mutating func seal() {
    let end = outgoing.count
    guard end > sentOffset else {
      outgoing.removeAll()
      sentOffset = 0
      return
    }
    blocks.append(
      SharedBytes(outgoing.takeBlock(nextCapacity: Self.outgoingBytesInitial), sentOffset..<end)
    )
    sentOffset = 0
  }

  /// Moves the next `count` outgoing bytes to `target`.
  mutating func take(_ count: Int, to target: UnsafeMutableRawPointer) {
    precondition(count <= bufferedBytes)
    bufferedBytes -= count
    var target = target
    var rest = count
    while rest > 0, !blocks.isEmpty {
      let (copied, isDone) = blocks[0].withUnsafeBytes { bytes in
        let copied = min(rest, bytes.count - blockOffset)
        if let start = bytes.baseAddress {
          target.copyMemory(from: start + blockOffset, byteCount: copied)
        }
        return (copied, blockOffset + copied == bytes.count)
      }
      target += copied
      rest -= copied
      blockOffset += copied
      if isDone { dropBlock() }
    }
    guard rest > 0, let start = outgoing.bytes.baseAddress else { return }
    target.copyMemory(from: start + sentOffset, byteCount: rest)
    sentOffset += rest
    if sentOffset == outgoing.count { emptyWriter() }
  }

  private mutating func dropBlock() {
    if blocks.count > Self.blocksKeptMax { hadManyBlocks = true }
    blocks.removeFirst()
    blockOffset = 0
    if hadManyBlocks, blocks.isEmpty {
      blocks = []
      hadManyBlocks = false
    }
  }

  private mutating func emptyWriter() {
    if outgoing.count > Self.outgoingBytesPooledMax {
      _ = outgoing.takeBlock(nextCapacity: Self.outgoingBytesInitial)
    } else {
      outgoing.removeAll()
    }
    sentOffset = 0
  }

  /// Resets the state for the next stream, keeping a small buffer.
  mutating func clear() {
    id = 0
    flags = []
    tag = 0
    if outgoing.count > 0 { emptyWriter() }
    bufferedBytes = 0
    if !blocks.isEmpty { blocks = [] }
    blockOffset = 0
    unconsumedBytes = 0
    unreportedBytes = 0
    reportedBytes = 0
    headerListBytes = 0
    bodyBytesDeclared = -1
    bodyBytesReceived = 0
    headersOwner = nil
    trailers = nil
  }
}
