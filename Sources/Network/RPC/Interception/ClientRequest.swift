import MartletBase

/// One request of a client, from whichever API, as interceptors see it.
///
/// The object and its buffers are reused, so an interceptor must copy what it keeps. One thread uses it at a time: its
/// event loop, or the task of a plain HTTP request between the calls of the interceptors.
package final class ClientRequest: @unchecked Sendable {
  /// Keys that a request names. The pointers are valid until the request is changed.
  package struct KeyRange {
    package let key: UnsafeRawBufferPointer
    /// Empty for `key` alone; `\0` for all keys from `key` on.
    package let end: UnsafeRawBufferPointer
    package let access: Access
    package let branch: Branch
    /// Whether the client has asked for the previous values (`prev_kv`).
    package let returnsPrevious: Bool
  }

  package enum Access: UInt8, Sendable {
    case read
    case compare
    case put
    case delete
  }

  /// The branch of the outermost transaction that has an operation.
  package enum Branch: UInt8, Sendable {
    case always
    case success
    case failure
  }

  /// The value of an attribute, which names a request's subject or a part of its result.
  package enum Value {
    case text(UnsafeRawBufferPointer)
    /// The ID of a member or lease.
    case id(UInt64)
    case number(Int64)
    case flag(Bool)
  }

  private struct StoredRange {
    var start: Int
    var keyCount: Int
    var endCount: Int
    var access: Access
    var branch: Branch
    var returnsPrevious: Bool
  }

  private enum StoredValue {
    case text(Range<Int>)
    case id(UInt64)
    case number(Int64)
    case flag(Bool)
  }

  /// A reused request keeps buffers up to this size, in bytes.
  private static let keptBytesMax = 2048
  private static let keptRangesMax = 64
  /// Further attributes are dropped.
  private static let attributesMax = 32

  @exclusivity(unchecked) package private(set) var api = RequestAPI.grpc
  /// Not retained: methods live as long as the server.
  @exclusivity(unchecked) private var unretainedMethod = Unmanaged.passUnretained(
    RequestMethod.unknown
  )
  @exclusivity(unchecked) package var kind = RequestKind.read
  /// Valid in `ended`.
  @exclusivity(unchecked) package var code = RPCCode.ok
  /// The text of the error; empty after a success.
  @exclusivity(unchecked) package var errorMessage = ""
  /// Whether an interceptor has rejected the request.
  @exclusivity(unchecked) package internal(set) var isRejected = false
  /// An interceptor that rejects the request may set this to delay the response, which slows down a client that retries
  /// at once. It must bound the number of such requests. Ignored in a stream of requests.
  @exclusivity(unchecked) package var rejectionDelayNanoseconds: UInt64 = 0
  /// The revision in the response; 0 if there is none, or if no interceptor `needsResponses`.
  @exclusivity(unchecked) package var revision: Int64 = 0
  /// The size of the protobuf messages, also for JSON; for v2, of the target and the bodies.
  @exclusivity(unchecked) package var bytesIn = 0
  @exclusivity(unchecked) package var bytesOut = 0
  /// In nanoseconds of the monotonic clock.
  @exclusivity(unchecked) package private(set) var startTime: UInt64 = 0
  /// The latest known time, in nanoseconds of the monotonic clock: about now in `admit`, and the end in `ended`.
  @exclusivity(unchecked) package private(set) var time: UInt64 = 0

  /// Whether the request has begun and not ended.
  @exclusivity(unchecked) package internal(set) var isOpen = false
  /// Whether the interceptors have been asked to admit it.
  @exclusivity(unchecked) package internal(set) var wasOffered = false
  /// Whether the interceptors have been told that its response stream has started.
  @exclusivity(unchecked) package internal(set) var isStreaming = false

  @exclusivity(unchecked) private var phase = RequestPhase.receive
  @exclusivity(unchecked) private var phaseNanoseconds = SIMD8<UInt64>.zero
  @exclusivity(unchecked) private var userBytes = ByteWriter(capacity: 24)
  /// The address, followed by keys and the texts of attributes.
  @exclusivity(unchecked) private var storage = ByteWriter(capacity: 120)
  @exclusivity(unchecked) private var addressCount = 0
  @exclusivity(unchecked) private var ranges: ContiguousArray<StoredRange> = []
  @exclusivity(unchecked) private var attributes: ContiguousArray<(StaticString, StoredValue)> = []

  package init() {}

  /// Begins a new request. The user is kept, because a stream's requests share it.
  package func begin(_ method: RequestMethod, api: RequestAPI, address: String, at start: UInt64) {
    setMethod(method)
    self.api = api
    code = .ok
    isRejected = false
    rejectionDelayNanoseconds = 0
    revision = 0
    bytesIn = 0
    bytesOut = 0
    startTime = start
    time = start
    isOpen = true
    wasOffered = false
    isStreaming = false
    phase = .receive
    phaseNanoseconds = .zero
    var address = address
    address.withUTF8 { storage.append(UnsafeRawBufferPointer($0)) }
    addressCount = storage.count
  }

  package var method: RequestMethod { unretainedMethod.takeUnretainedValue() }

  /// Lends the method without reference counting.
  @inline(__always)
  package func withMethod(_ body: (RequestMethod) -> Void) {
    unretainedMethod._withUnsafeGuaranteedRef(body)
  }

  /// For a method that is known only after the request was parsed.
  @inline(__always)
  package func setMethod(_ method: RequestMethod) {
    unretainedMethod = .passUnretained(method)
    kind = method.kind
  }

  /// Forgets the request, and frees unusually large buffers. The interceptors hear no more of it.
  package func clear() {
    isOpen = false
    if !errorMessage.isEmpty { errorMessage = "" }
    if storage.count > Self.keptBytesMax { storage = ByteWriter(capacity: 120) }
    storage.removeAll()
    addressCount = 0
    ranges.removeAll(keepingCapacity: ranges.count <= Self.keptRangesMax)
    if !attributes.isEmpty { attributes.removeAll(keepingCapacity: true) }
  }

  // MARK: The client

  /// The authenticated user, or the common name of a verified certificate; empty if there is neither.
  package var user: UnsafeRawBufferPointer { userBytes.bytes }

  /// The client's address and port, `10.0.0.7:41244`; empty when unknown.
  package var address: UnsafeRawBufferPointer { stored(0, addressCount) }

  package func setUser(_ name: UnsafeRawBufferPointer) {
    userBytes.removeAll()
    userBytes.append(name)
  }

  package func setUser(_ name: String) {
    var name = name
    name.withUTF8 { setUser(UnsafeRawBufferPointer($0)) }
  }

  /// Attributes an ended login to the user whom its first attribute names, or to no user if it has failed.
  func attributeLogin() {
    guard code == .ok, attributeCount > 0, case .text(let name) = attribute(at: 0).value else {
      if !user.isEmpty { addAttribute("caller", .text(user)) }
      return userBytes.removeAll()
    }
    setUser(name)
  }

  // MARK: Keys

  package var rangeCount: Int { ranges.count }

  package func range(at index: Int) -> KeyRange {
    let range = ranges[index]
    return KeyRange(
      key: stored(range.start, range.keyCount),
      end: stored(range.start + range.keyCount, range.endCount),
      access: range.access,
      branch: range.branch,
      returnsPrevious: range.returnsPrevious
    )
  }

  /// The first key; empty if the request names none.
  package var key: UnsafeRawBufferPointer { ranges.isEmpty ? stored(0, 0) : range(at: 0).key }
  /// The end of the first range.
  package var rangeEnd: UnsafeRawBufferPointer { ranges.isEmpty ? stored(0, 0) : range(at: 0).end }

  /// The bytes must not belong to this request.
  package func addRange(
    _ key: UnsafeRawBufferPointer,
    _ end: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
    _ access: Access,
    branch: Branch = .always,
    returnsPrevious: Bool = false
  ) {
    ranges.append(
      StoredRange(
        start: storage.count,
        keyCount: key.count,
        endCount: end.count,
        access: access,
        branch: branch,
        returnsPrevious: returnsPrevious
      )
    )
    storage.append(key)
    storage.append(end)
  }

  private func stored(_ start: Int, _ count: Int) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: storage.bytes[start..<start + count])
  }

  // MARK: Attributes

  package var attributeCount: Int { attributes.count }

  package func attribute(at index: Int) -> (name: StaticString, value: Value) {
    let (name, value) = attributes[index]
    return switch value {
    case .text(let range): (name, .text(stored(range.lowerBound, range.count)))
    case .id(let id): (name, .id(id))
    case .number(let number): (name, .number(number))
    case .flag(let flag): (name, .flag(flag))
    }
  }

  /// Never for values, passwords or tokens: attributes are written to the audit log.
  package func addAttribute(_ name: StaticString, _ value: Value) {
    guard attributes.count < Self.attributesMax else { return }
    switch value {
    case .text(let bytes):
      attributes.append((name, .text(storage.count..<storage.count + bytes.count)))
      storage.append(bytes)
    case .id(let id): attributes.append((name, .id(id)))
    case .number(let number): attributes.append((name, .number(number)))
    case .flag(let flag): attributes.append((name, .flag(flag)))
    }
  }

  package func addAttribute(_ name: StaticString, text: String) {
    var text = text
    text.withUTF8 { addAttribute(name, .text(UnsafeRawBufferPointer($0))) }
  }

  // MARK: Time

  /// The duration. Valid in `ended`.
  package var nanoseconds: UInt64 { time &- startTime }

  /// The share of a phase in the duration. Valid in `ended`.
  package func nanoseconds(in phase: RequestPhase) -> UInt64 {
    phaseNanoseconds[Int(phase.rawValue)]
  }

  /// Ends the current phase at `now`, which may be a cached time that lies before its beginning. All work for a login
  /// counts as authentication.
  package func enter(_ next: RequestPhase, at now: UInt64) {
    if now > time {
      phaseNanoseconds[Int(phase.rawValue)] &+= now &- time
      time = now
    }
    phase = kind == .login ? .authenticate : next
  }

  package func setResult(_ status: RPCStatus) {
    code = status.code
    if code != .ok { errorMessage = status.message }
  }
}
