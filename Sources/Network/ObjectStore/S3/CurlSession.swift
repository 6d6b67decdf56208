import CMartletCurl
import MartletBase
import MartletCrypto
import MartletFlags

struct S3Request {
  var method: String
  /// Empty for a request to the bucket.
  var key = ""
  var query: [String: String] = [:]
  var headers: [String] = []
  var body: [UInt8]?
  /// How long no byte may be sent or received.
  var stallSeconds = 20
  /// The limit for one attempt, or 0.
  var timeoutSeconds = 0
}

/// The status of a response, and the headers that are needed, by their lowercase names.
struct S3ResponseHead {
  private static let kept: Set<String> = [
    "content-length", "content-range", "etag", "x-amz-bucket-region",
  ]

  var status = 0
  var headers: [String: String] = [:]
  var isSuccess: Bool { (200..<300).contains(status) }

  fileprivate mutating func add(_ line: String) {
    if line.hasPrefix("HTTP/") {
      // An interim response such as "100 Continue" may have come first.
      let code = line.split(whereSeparator: \.isWhitespace).dropFirst().first
      self = S3ResponseHead(status: code.flatMap { Int($0) } ?? 0)
    } else if let colon = line.firstIndex(of: ":"), Self.kept.contains(line[..<colon].lowercased())
    {
      headers[line[..<colon].lowercased()] = TextList.trimmed(line[colon...].dropFirst())
    }
  }
}

/// A libcurl handle with its connection. One thread uses it at a time.
final class CurlSession: @unchecked Sendable {
  private static let connectSeconds = 10

  private let handle: OpaquePointer

  /// Loads libcurl if necessary.
  init() throws(ObjectStoreError) {
    if let reason = martlet_curl_load() {
      throw ObjectStoreError(
        .configuration,
        "S3 needs libcurl 7.87 or later (the package libcurl4 on Debian): \(String(cString: reason))"
      )
    }
    guard let handle = martlet_curl_open() else {
      throw ObjectStoreError(.unavailable, "libcurl is out of memory")
    }
    self.handle = handle
  }

  deinit { martlet_curl_close(handle) }

  /// libcurl's description of the last failure.
  var failure: String { String(cString: martlet_curl_error(handle)) }

  /// Makes one attempt. `receive` gets the body in pieces, and its error ends the request.
  func perform(
    _ request: S3Request,
    at endpoint: S3Endpoint,
    as credentials: S3Credentials,
    isCancelled: () -> Bool,
    receive: (S3ResponseHead, UnsafeRawBufferPointer) throws -> Void
  ) throws -> (outcome: martlet_curl_outcome, head: S3ResponseHead) {
    for line in Self.headers(of: request, token: credentials.sessionToken) {
      martlet_curl_add_header(handle, line)
    }
    return try withoutActuallyEscaping(isCancelled) { isCancelled in
      try withoutActuallyEscaping(receive) { receive in
        let transfer = Transfer(isCancelled: isCancelled, receive: receive)
        let outcome = run(transfer, request, endpoint, credentials)
        if let error = transfer.error { throw error }
        return (outcome, transfer.head)
      }
    }
  }

  private static func headers(of request: S3Request, token: String?) -> [String] {
    let hash = Digest.of(request.body ?? [], .sha256)
    var lines = request.headers
    lines.append(
      "x-amz-content-sha256: " + hash.map { String(Int($0) + 256, radix: 16).dropFirst() }.joined()
    )
    if let token { lines.append("x-amz-security-token: \(token)") }
    guard let body = request.body else { return lines }
    let isDocument = request.method == "POST" && !body.isEmpty
    lines.append("Content-Type: application/\(isDocument ? "xml" : "octet-stream")")
    // Batched deletions require it, and so do uploads to a bucket with Object Lock.
    if let checksum = MD5.of(body) { lines.append("Content-MD5: \(Base64.encode(checksum))") }
    return lines
  }

  private func run(
    _ transfer: Transfer,
    _ request: S3Request,
    _ endpoint: S3Endpoint,
    _ credentials: S3Credentials
  ) -> martlet_curl_outcome {
    var copies: [UnsafeMutableBufferPointer<CChar>] = []
    defer { for copy in copies { copy.deallocate() } }
    func cString(_ text: String) -> UnsafePointer<CChar> {
      let count = text.utf8.count + 1
      let copy = UnsafeMutablePointer<CChar>.allocate(capacity: count)
      text.withCString { copy.initialize(from: $0, count: count) }
      copies.append(UnsafeMutableBufferPointer(start: copy, count: count))
      return UnsafePointer(copy)
    }
    defer { withExtendedLifetime(transfer) {} }
    return (request.body ?? []).withUnsafeBytes { body in
      var call = martlet_curl_request(
        method: cString(request.method),
        url: cString(endpoint.url(key: request.key, query: request.query)),
        signature_scope: cString("aws:amz:\(endpoint.region):s3"),
        key_id: cString(credentials.keyID),
        secret: cString(credentials.secret),
        ca_file: endpoint.caFile.map(cString),
        body: request.body == nil ? nil : body.baseAddress ?? UnsafeRawPointer(cString("")),
        body_bytes: body.count,
        connect_timeout_ms: Self.connectSeconds * 1000,
        stall_timeout_ms: request.stallSeconds * 1000,
        timeout_ms: request.timeoutSeconds * 1000,
        context: Unmanaged.passUnretained(transfer).toOpaque(),
        on_header: { context, line, count in
          let line = UnsafeRawBufferPointer(start: line, count: count)
          Transfer.of(context).head.add(String(decoding: line, as: UTF8.self))
        },
        on_body: { Transfer.of($0).pass(UnsafeRawBufferPointer(start: $1, count: $2)) },
        is_cancelled: { Transfer.of($0).isCancelled() }
      )
      return martlet_curl_perform(handle, &call)
    }
  }

  /// The context of the C callbacks.
  private final class Transfer {
    let isCancelled: () -> Bool
    private let receive: (S3ResponseHead, UnsafeRawBufferPointer) throws -> Void
    var head = S3ResponseHead()
    private(set) var error: (any Error)?

    init(
      isCancelled: @escaping () -> Bool,
      receive: @escaping (S3ResponseHead, UnsafeRawBufferPointer) throws -> Void
    ) {
      self.isCancelled = isCancelled
      self.receive = receive
    }

    static func of(_ context: UnsafeMutableRawPointer) -> Transfer {
      Unmanaged<Transfer>.fromOpaque(context).takeUnretainedValue()
    }

    func pass(_ bytes: UnsafeRawBufferPointer) -> Bool {
      guard error == nil, !isCancelled() else { return false }
      do { try receive(head, bytes) } catch { self.error = error }
      return error == nil
    }
  }
}
