import MartletBase
import MartletHTTP2
import MartletRPC
import NIOCore

/// The state of one running call. It is reused for later calls.
///
/// Accesses are not checked for overlap at run time: the fields are touched by one event loop, and
/// each access is over before other code runs.
final class CallSlot {
  enum Phase: UInt8 {
    /// Not in use.
    case free
    /// Header fields are coming in.
    case headers
    /// A gRPC call that is not answered yet.
    case call
    /// A gRPC call that is ending, while its dispatcher is being told.
    case ending
    /// A plain HTTP request whose body is coming in.
    case httpBody
    /// A plain HTTP request that a task is answering.
    case httpAnswer
  }

  enum ContentType: UInt8 {
    case none
    case grpc
    case other
  }

  enum Encoding: UInt8 {
    case identity
    case gzip
    case unknown
  }

  let index: Int
  @exclusivity(unchecked) var generation: UInt32 = 1
  @exclusivity(unchecked) var phase = Phase.free
  @exclusivity(unchecked) var contentType = ContentType.none
  @exclusivity(unchecked) var encoding = Encoding.identity
  @exclusivity(unchecked) var isPost = false
  @exclusivity(unchecked) var isTimeoutMalformed = false
  @exclusivity(unchecked) var isFromBrowser = false
  /// Whether the dispatcher knows of the call: `start` or `receive` has been called.
  @exclusivity(unchecked) var isDispatched = false
  /// Whether the dispatcher has ever known of the call.
  @exclusivity(unchecked) var wasDispatched = false
  /// A request message has been handed to the dispatcher.
  @exclusivity(unchecked) var hasMessage = false
  /// The client has sent its last byte.
  @exclusivity(unchecked) var isHalfClosed = false
  /// Response headers have been sent.
  @exclusivity(unchecked) var sentHeaders = false
  @exclusivity(unchecked) var proposal = ProposalState.none
  @exclusivity(unchecked) var method = -1
  /// The deadline in nanoseconds of the loop's clock; `.max` when there is none.
  @exclusivity(unchecked) var deadline = UInt64.max
  /// When the headers began to come in, in nanoseconds of the loop's clock.
  @exclusivity(unchecked) var startTime: UInt64 = 0
  /// How much of the request had arrived at the last sweep, and when that amount was first seen.
  @exclusivity(unchecked) var arrival: (bytes: Int, time: UInt64) = (0, 0)
  /// The length of all messages sent, with their prefixes.
  @exclusivity(unchecked) var responseBytes = 0
  /// How many bytes are missing from the message that is being sent in parts.
  @exclusivity(unchecked) var unsentMessageBytes = 0
  /// The deadline passed in the middle of a message, and the call has had its grace period.
  @exclusivity(unchecked) var isOverdue = false
  /// The client's version, as its place in the loop's `clientVersions`.
  @exclusivity(unchecked) var clientVersion = ClientVersions.unknown
  /// Nil unless the call is a client's and passes the interceptors.
  @exclusivity(unchecked) var api: RequestAPI?
  let request = ClientRequest()
  @exclusivity(unchecked) var isResponseNoted = false
  /// The span that the tracer returned for the call.
  @exclusivity(unchecked) var span: AnyObject?
  /// Request bytes received whose flow-control credit is withheld while the client does not read.
  @exclusivity(unchecked) var heldCreditBytes = 0
  /// Bytes held of metadata, and of a plain HTTP request's body. They are counted among the connection's
  /// `partialBytes` until the slot is closed.
  @exclusivity(unchecked) var countedBytes = 0
  /// Set while it is not known whether the call may begin.
  @exclusivity(unchecked) var undecided: UndecidedCall?
  @exclusivity(unchecked) var connection: ServerConnection?
  @exclusivity(unchecked) var stream: HTTP2Stream?
  /// Takes the place of `connection` and `stream` for a call that the process makes to itself.
  @exclusivity(unchecked) var local: LocalStream?
  @exclusivity(unchecked) var reader = MessageReader()
  @exclusivity(unchecked) var metadata = Metadata()
  @exclusivity(unchecked) var writableCallback: ((ServerCall) -> Void)?
  @exclusivity(unchecked) var http: HTTP2RequestState?

  init(index: Int) {
    self.index = index
  }

  var id: CallID { CallID(slot: index, generation: generation) }

  /// Makes the slot ready for a new call.
  func open(_ connection: ServerConnection?, _ stream: HTTP2Stream?, now: UInt64) {
    phase = .headers
    contentType = .none
    encoding = .identity
    isPost = false
    isTimeoutMalformed = false
    isFromBrowser = false
    isDispatched = false
    wasDispatched = false
    api = nil
    isResponseNoted = false
    hasMessage = false
    isHalfClosed = false
    sentHeaders = false
    proposal = .none
    method = -1
    deadline = .max
    startTime = now
    arrival = (0, now)
    responseBytes = 0
    unsentMessageBytes = 0
    isOverdue = false
    clientVersion = ClientVersions.unknown
    heldCreditBytes = 0
    countedBytes = 0
    self.connection = connection
    self.stream = stream
  }

  /// Forgets the call; its id is stale from now on.
  func close() {
    phase = .free
    generation = (generation &+ 1) & CallID.generationMask
    connection = nil
    stream = nil
    metadata.removeAll()
    if local != nil { local = nil }
    if writableCallback != nil { writableCallback = nil }
    if http != nil { http = nil }
    if undecided != nil { undecided = nil }
  }
}
