import MartletBase
import MartletProto
package import MartletRPC

/// One request of a client, from whichever API, as interceptors see it.
///
/// The object and its buffers are reused, so an interceptor must copy what it keeps. One thread uses it at a time: its
/// event loop, or the task of a plain HTTP request between the calls of the interceptors.
@usableFromInline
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

  @usableFromInline
  package enum Access: UInt8, BitwiseCopyable, Sendable {
    case read
    case compare
    case put
    case delete
  }

  /// The branch of the outermost transaction that has an operation.
  @usableFromInline
  package enum Branch: UInt8, BitwiseCopyable, Sendable {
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

  private struct StoredRange: BitwiseCopyable {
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

  private typealias PhaseDurations = (UInt64, UInt64, UInt64, UInt64, UInt64, UInt64)

  private static var empty: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
  /// A reused request keeps buffers up to this size, in bytes.
  private static let keptBytesMax = 2048
  /// About the size of an instance, for `prefetch`.
  private static let instanceBytes = 384
  /// Further attributes are dropped.
  private static let attributesMax = 32

  @exclusivity(unchecked) package private(set) var api = RequestAPI.grpc
  /// Not retained: methods live as long as the server.
  @exclusivity(unchecked) package private(set) var unretainedMethod = Unmanaged.passUnretained(
    RequestMethod.unknown
  )
  /// Stays set after the request, because the next one usually comes from the same connection.
  @exclusivity(unchecked) package private(set) var client = ClientAddress.unknown
  /// The authenticated user, or the common name of a verified certificate; empty if there is neither.
  @exclusivity(unchecked) package private(set) var user = ClientRequest.empty
  /// The first key; empty if the request names none.
  @exclusivity(unchecked) package private(set) var key = ClientRequest.empty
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
  /// Set by the interceptor of limits when the user has any, so that the end of other requests needs no lookup.
  @exclusivity(unchecked) package var isLimited: Bool = false
  /// The revision in the response; 0 if there is none, or if no interceptor `needsResponses`.
  @exclusivity(unchecked) package var revision: Int64 = 0
  /// The size of the protobuf messages, also for JSON; for v2, of the target and the bodies.
  @exclusivity(unchecked) package var bytesIn = 0
  @exclusivity(unchecked) package var bytesOut = 0
  /// In nanoseconds of the monotonic clock.
  @usableFromInline @exclusivity(unchecked) package private(set) var startTime: UInt64 = 0
  /// The latest known time, in nanoseconds of the monotonic clock: about now in `admit`, and the end in `ended`.
  @usableFromInline @exclusivity(unchecked) package private(set) var time: UInt64 = 0

  /// Whether the request has begun and not ended.
  @exclusivity(unchecked) package internal(set) var isOpen = false
  /// Whether the interceptors have been asked to admit it.
  @exclusivity(unchecked) package internal(set) var wasOffered = false
  /// Whether the interceptors have been told that its response stream has started.
  @exclusivity(unchecked) package internal(set) var isStreaming = false

  @exclusivity(unchecked) private var phase = RequestPhase.receive
  /// One element for each `RequestPhase`.
  @exclusivity(unchecked) private var phaseNanoseconds: PhaseDurations = (0, 0, 0, 0, 0, 0)
  @exclusivity(unchecked) private var userBytes = ByteWriter(capacity: 24)
  /// The keys, and the texts of attributes.
  @exclusivity(unchecked) private var storage = ByteWriter(capacity: 120)
  /// `StoredRange` values. Unlike an array, a writer needs no uniqueness check for each change.
  @exclusivity(unchecked) private var ranges = ByteWriter(capacity: 64)
  @exclusivity(unchecked) private var attributes: ContiguousArray<(StaticString, StoredValue)> = []

  package init() {}

  /// Loads the instance into the processor's cache without waiting. Calls use their slots in turn, so it has usually left
  /// the cache since its last use.
  @inline(__always)
  func prefetch() {
    let address = Unmanaged.passUnretained(self).toOpaque()
    ProcessorCache.prefetch(address, byteCount: Self.instanceBytes)
  }

  @inline(__always)
  func prefetchBuffers() {
    ProcessorCache.prefetch(storage.bytes.baseAddress, byteCount: 64)
    ProcessorCache.prefetch(ranges.bytes.baseAddress, byteCount: 64)
  }

  /// Begins a new request. The user is kept, because a stream's requests share it.
  @inline(__always)
  package func begin(_ method: RequestMethod, api: RequestAPI, at start: UInt64) {
    setMethod(method)
    self.api = api
    code = .ok
    isRejected = false
    rejectionDelayNanoseconds = 0
    isLimited = false
    revision = 0
    bytesIn = 0
    bytesOut = 0
    startTime = start
    time = start
    isOpen = true
    wasOffered = false
    isStreaming = false
    phase = .receive
    phaseNanoseconds = (0, 0, 0, 0, 0, 0)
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
  @inline(__always)
  package func clear() {
    isOpen = false
    if !errorMessage.isEmpty { errorMessage = "" }
    if storage.count > Self.keptBytesMax { storage = ByteWriter(capacity: 120) }
    if ranges.count > Self.keptBytesMax { ranges = ByteWriter(capacity: 64) }
    storage.removeAll()
    ranges.removeAll()
    key = Self.empty
    if !attributes.isEmpty { attributes.removeAll(keepingCapacity: true) }
  }

  // MARK: The client

  /// The client's address and port, `10.0.0.7:41244`; empty when unknown.
  package var address: UnsafeRawBufferPointer { client.bytes }

  @inline(__always)
  package func setClient(_ address: ClientAddress) {
    if client !== address { client = address }
  }

  package func setUser(_ name: UnsafeRawBufferPointer) {
    userBytes.removeAll()
    userBytes.append(name)
    user = userBytes.bytes
  }

  @inline(__always)
  func removeUser() {
    user = Self.empty
  }

  package func setUser(_ name: String) {
    var name = name
    name.withUTF8 { setUser(UnsafeRawBufferPointer($0)) }
  }

  /// Attributes an ended login to the user whom its first attribute names, or to no user if it has failed.
  func attributeLogin() {
    guard code == .ok, attributeCount > 0, case .text(let name) = attribute(at: 0).value else {
      if !user.isEmpty { addAttribute("caller", .text(user)) }
      return removeUser()
    }
    setUser(name)
  }

  // MARK: Keys

  package var rangeCount: Int { ranges.count / MemoryLayout<StoredRange>.stride }

  package func range(at index: Int) -> KeyRange {
    precondition(index >= 0 && index < rangeCount)
    let range = ranges.bytes.loadUnaligned(
      fromByteOffset: index * MemoryLayout<StoredRange>.stride,
      as: StoredRange.self
    )
    return KeyRange(
      key: stored(range.start, range.keyCount),
      end: stored(range.start + range.keyCount, range.endCount),
      access: range.access,
      branch: range.branch,
      returnsPrevious: range.returnsPrevious
    )
  }

  /// The end of the first range.
  package var rangeEnd: UnsafeRawBufferPointer { rangeCount == 0 ? Self.empty : range(at: 0).end }

  /// The bytes must not belong to this request.
  package func addRange(
    _ key: UnsafeRawBufferPointer,
    _ end: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0),
    _ access: Access,
    branch: Branch = .always,
    returnsPrevious: Bool = false
  ) {
    let range = StoredRange(
      start: storage.count,
      keyCount: key.count,
      endCount: end.count,
      access: access,
      branch: branch,
      returnsPrevious: returnsPrevious
    )
    let size = MemoryLayout<StoredRange>.stride
    let isFirst = ranges.count == 0
    ranges.reserve(size).storeBytes(of: range, as: StoredRange.self)
    ranges.advance(by: size)
    storage.append(key)
    if !end.isEmpty { storage.append(end) }
    if isFirst { self.key = stored(range.start, key.count) } else { locateKey() }
  }

  /// Must follow every append to `storage`, which may move the bytes.
  private func locateKey() {
    if rangeCount > 0 { key = range(at: 0).key }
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
      locateKey()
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
  @inlinable
  package var nanoseconds: UInt64 { time &- startTime }

  /// The share of a phase in the duration. Valid in `ended`.
  package func nanoseconds(in phase: RequestPhase) -> UInt64 {
    withUnsafeBytes(of: phaseNanoseconds) {
      $0.assumingMemoryBound(to: UInt64.self)[Int(phase.rawValue)]
    }
  }

  /// Ends the current phase at `now`, which may be a cached time that lies before its beginning. All work for a login
  /// counts as authentication.
  @inline(__always)
  package func enter(_ next: RequestPhase, at now: UInt64) {
    if now > time {
      let index = Int(phase.rawValue)
      let duration = now &- time
      withUnsafeMutableBytes(of: &phaseNanoseconds) {
        $0.assumingMemoryBound(to: UInt64.self)[index] &+= duration
      }
      time = now
    }
    phase = kind == .login ? .authenticate : next
  }

  @inline(__always)
  package func setResult(_ status: RPCStatus) {
    code = status.code
    if code != .ok { errorMessage = status.message }
  }
}
