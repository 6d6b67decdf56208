import MartletFiles
import MartletFlags
import MartletHTTPClient
import MartletJSON
import MartletTLS
import MartletThreads

/// Calls the Kubernetes API from a pod, as its service account and within its namespace. Thread-safe.
struct KubernetesAPI: Sendable {
  /// A response with an error.
  struct Refusal: Error, CustomStringConvertible {
    let status: Int
    let description: String

    var isNotFound: Bool { status == 404 }
    var isConflict: Bool { status == 409 }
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

  private static let timeout: Duration = .seconds(5)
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
  func call(
    _ method: Method,
    _ path: String...,
    group: String = "api/v1"
  ) async throws -> JSONObject {
    let parts: [String] = ([namespace] + path).map { PercentEncoding.encode($0) }
    let target: String = "/\(group)/namespaces/\(parts.joined(separator: "/"))"
    let (head, body) = try await Blocking.run { Result { try send(method, to: target) } }.get()
    guard head.isSuccess else {
      let message: String =
        (try? JSONObject(body).text("message")) ?? "\(target): status \(head.status)"
      throw Refusal(status: head.status, description: String(message.prefix(500)))
    }
    return try JSONObject(body)
  }

  private func send(_ method: Method, to target: String) throws -> (ResponseHead, body: [UInt8]) {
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
    request.timeout = Self.timeout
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
