import MartletBase
import MartletFiles
import MartletFlags
import MartletHTTPClient
import MartletJSON
import MartletTLS
import MartletThreads
import Synchronization

/// Calls the Kubernetes API from a pod, as its service account and within its namespace. Thread-safe.
final class KubernetesAPI: Sendable {
  /// A response with an error.
  struct Refusal: Error, CustomStringConvertible {
    let status: Int
    let description: String

    var isNotFound: Bool { status == 404 }
    var isConflict: Bool { status == 409 }
    var isTemporary: Bool { [408, 409, 429].contains(status) || status >= 500 }
  }

  /// What earlier calls have shown about one kind of resource. The server may limit each kind separately.
  private struct Pace {
    /// Short at first, so that a dead connection costs little. It grows while the server is slower.
    var timeout: Duration = KubernetesAPI.timeouts.lowerBound
    /// A response with `Retry-After`, and the end of that time.
    var throttling: (refusal: Refusal, end: ContinuousClock.Instant)?
  }

  enum Method: Sendable {
    case get
    case create(JSONValue)
    case merge(JSONValue)
    /// Also merges lists, by the keys that the resource defines.
    case strategicMerge(JSONValue)
  }

  let namespace: String
  private let directory: String
  private let http: HTTPClient
  private let paces = Mutex<[String: Pace]>([:])

  private static let timeouts: ClosedRange<Duration> = .seconds(5) ... .seconds(40)
  private static let retryAfterMax: Duration = .seconds(60)
  /// How long a call waits for the end of a throttling. After that, its caller first attends to the member.
  private static let patience: Duration = .seconds(3)
  private static let responseBytesMax: Int = 4 << 20

  init(serviceAccountDirectory directory: String, environment: [String: String]) throws {
    guard let host = environment["KUBERNETES_SERVICE_HOST"], !host.isEmpty,
      let port = environment["KUBERNETES_SERVICE_PORT"].flatMap({ UInt16($0) })
    else {
      throw PodError(
        "KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set; this command runs in a pod."
      )
    }
    self.directory = directory
    namespace = try Self.line(in: "\(directory)/namespace")
    var tls = ClientTLSSettings()
    tls.authoritiesFile = "\(directory)/ca.crt"
    http = try HTTPClient(
      HTTPOrigin(isSecure: true, host: host, port: Int(port)),
      through: nil,
      tls: tls
    )
  }

  /// `path` is the resource, the name and the subresource. Throws `Refusal`, or another error if there is no response.
  @discardableResult
  func call<Response: Decodable>(
    _ method: Method,
    _ path: String...,
    group: String = "api/v1",
    as type: Response.Type = KubernetesObject.self
  ) async throws -> Response {
    let parts: [String] = ([namespace] + path).map { PercentCoding.encode($0.utf8) }
    let target: String = "/\(group)/namespaces/\(parts.joined(separator: "/"))"
    let resource = path[0]
    let deadline = ContinuousClock.now + Self.patience
    while true {
      let pace: Pace = paces.withLock { $0[resource] ?? Pace() }
      if let (refusal, end) = pace.throttling, .now < end {
        guard end < deadline else { throw refusal }
        try await Task.sleep(until: end)
        continue
      }
      let began: ContinuousClock.Instant = .now
      let result = try await BlockingWork.run(name: "martlet-api") {
        Result { try self.send(method, to: target, timeout: pace.timeout) }
      }
      let timeout: Duration = min(
        max((.now - began) * 3, Self.timeouts.lowerBound),
        Self.timeouts.upperBound
      )
      paces.withLock { $0[resource, default: Pace()].timeout = timeout }
      let (head, body) = try result.get()
      if head.isSuccess { return try JSONDocument.decode(type, from: body) }
      let message: String =
        (try? JSONDocument.decode(KubernetesObject.self, from: body))?.message
        ?? "\(target): status \(head.status)"
      let refusal = Refusal(status: head.status, description: String(message.prefix(500)))
      guard refusal.isTemporary, head.retryAfter != nil || head.status == 429 else { throw refusal }
      let pause: Duration = min(max(head.retryAfter ?? .zero, .seconds(1)), Self.retryAfterMax)
      paces.withLock { $0[resource]?.throttling = (refusal, .now + pause) }
    }
  }

  /// Whether an error of `call` may end without an operator.
  static func isTemporary(_ error: any Error) -> Bool {
    (error as? Refusal)?.isTemporary ?? (error is HTTPFailure)
  }

  private func send(
    _ method: Method,
    to target: String,
    timeout: Duration
  ) throws -> (ResponseHead, body: [UInt8]) {
    let (verb, type, body): (String, String?, JSONValue?) =
      switch method {
      case .get: ("GET", nil, nil)
      case .create(let object): ("POST", "application/json", object)
      case .merge(let patch): ("PATCH", "application/merge-patch+json", patch)
      case .strategicMerge(let patch): ("PATCH", "application/strategic-merge-patch+json", patch)
      }
    var request = HTTPRequest(method: verb, target: target, body: body?.encoded())
    request.headers["Accept"] = "application/json"
    request.headers["Content-Type"] = type
    // The kubelet replaces the token before it expires.
    request.headers["Authorization"] = "Bearer " + (try Self.line(in: "\(directory)/token"))
    request.timeout = timeout
    request.stallTimeout = timeout
    return try http.fetch(request, bytesMax: Self.responseBytesMax)
  }

  private static func line(in path: String) throws -> String {
    let bytes: [UInt8] = try Files.read(path, bytesMax: 64 << 10) ?? []
    let text: String = TextList.trimmed(String(decoding: bytes, as: UTF8.self))
    guard !text.isEmpty, text.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
      throw PodError(
        "\(path) is missing or invalid; the pod needs the token of its service account."
      )
    }
    return text
  }
}
