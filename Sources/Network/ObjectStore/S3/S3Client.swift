import CMartletCurl
import Dispatch
import MartletBase
import Synchronization

/// Sends the requests for one bucket, with retries, over a pool of connections.
final class S3Client: Sendable {
  struct Response {
    var head: S3ResponseHead
    /// Nil if the body is not XML.
    var document: XMLElement?

    func root(_ name: String) throws(S3Failure) -> XMLElement {
      guard let document, document.name == name else {
        throw .invalidResponse("expected the XML document \(name)")
      }
      return document
    }
  }

  private static let attemptsMax = 6
  private static let backoff = Backoff(min: .milliseconds(100), max: .seconds(2))
  /// No attempt begins later than this after the first failure.
  private static let retryPeriod = Duration.seconds(30)
  /// Enough for a page of 1,000 keys of the greatest length, percent-encoded.
  private static let responseBytesMax = 8 << 20
  private static let idleSessionsMax = 8

  let endpoint: S3Endpoint
  private let credentials: S3CredentialSource
  private let idleSessions: Mutex<[CurlSession]>
  private let cancelled = Atomic<Bool>(false)
  /// Ends the waits between attempts. Each waiter passes the signal on.
  private let cancellation = DispatchSemaphore(value: 0)

  init(endpoint: S3Endpoint, credentials: S3CredentialSource) throws(ObjectStoreError) {
    let session = try CurlSession()
    self.endpoint = endpoint
    self.credentials = credentials
    idleSessions = Mutex([session])
  }

  var isCancelled: Bool { cancelled.load(ordering: .relaxed) }

  func cancel() {
    cancelled.store(true, ordering: .relaxed)
    cancellation.signal()
  }

  /// Repeats `attempt` while it throws a transient `S3Failure`. The limits start over whenever `progress` has changed.
  /// `subject` is the URL for errors.
  func retrying<Value>(
    _ subject: String,
    progress: () -> Int = { 0 },
    _ attempt: () throws -> Value
  ) throws -> Value {
    var (failures, firstFailure, position) = (0, ContinuousClock.now, progress())
    var backoff = Self.backoff
    while !isCancelled {
      do {
        return try attempt()
      } catch let failure as S3Failure {
        if isCancelled { break }
        if failures == 0 || progress() != position {
          (failures, firstFailure, position) = (0, .now, progress())
          backoff.reset()
        }
        failures += 1
        guard failure.isTransient, failures < Self.attemptsMax,
          firstFailure.duration(to: .now) < Self.retryPeriod
        else {
          let count = failures > 1 ? ", after \(failures) attempts" : ""
          throw ObjectStoreError(failure.kind, "\(subject): \(failure)\(count)")
        }
        let pauseSeconds = backoff.next() / .seconds(1)
        if cancellation.wait(timeout: .now() + pauseSeconds) == .success { cancellation.signal() }
      }
    }
    throw ObjectStoreError(.cancelled, "\(subject): cancelled")
  }

  /// Makes one attempt, and returns a successful response. If there is a `stream`, it receives that response's body.
  @discardableResult
  func send(
    _ request: S3Request,
    isCancellable: Bool = true,
    stream: ((S3ResponseHead, UnsafeRawBufferPointer) throws -> Void)? = nil
  ) throws -> Response {
    var request = request
    if stream == nil, request.timeoutSeconds == 0 {
      // A server that trickles bytes never stalls. This limit allows for uploads at 16 KiB/s.
      request.timeoutSeconds = 15 * request.stallSeconds + (request.body?.count ?? 0) / (16 << 10)
    }
    let session = try idleSessions.withLock { $0.popLast() } ?? CurlSession()
    defer { idleSessions.withLock { if $0.count < Self.idleSessionsMax { $0.append(session) } } }
    let sent = credentials.current
    var body: [UInt8] = []
    let (outcome, head) = try session.perform(request, at: endpoint, as: sent) {
      isCancellable && isCancelled
    } receive: { head, bytes in
      if let stream, head.isSuccess { return try stream(head, bytes) }
      guard body.count + bytes.count <= Self.responseBytesMax else {
        throw S3Failure.invalidResponse("more than \(Self.responseBytesMax >> 20) MiB")
      }
      body += bytes
    }
    let document = body.isEmpty ? nil : XMLElement.parse(body)
    // An error may follow the status 200. A server that rejects an upload may also close the connection on it.
    if document?.name == "Error" || (outcome == .complete && !head.isSuccess) {
      throw S3Failure(head: head, document: document, endpoint: endpoint, sent: sent)
    }
    try check(outcome, of: session)
    return Response(head: head, document: document)
  }

  private func check(_ outcome: martlet_curl_outcome, of session: CurlSession) throws(S3Failure) {
    if outcome == .complete { return }
    let reason = S3Failure.quote(session.failure)
    switch outcome {
    case .untrusted:
      throw S3Failure(
        description: "cannot verify the certificate of \(endpoint.server): \(reason); "
          + "for a private certificate authority, set AWS_CA_BUNDLE"
      )
    case .misconfigured:
      throw S3Failure(
        kind: .configuration,
        description:
          "cannot use \(endpoint.server): \(reason); check AWS_ENDPOINT_URL and AWS_CA_BUNDLE"
      )
    default:
      throw S3Failure(
        description: "request to \(endpoint.server) failed: \(reason)",
        isTransient: true
      )
    }
  }
}
