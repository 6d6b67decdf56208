import FoundationEssentials
import MartletBase
import MartletFlags
import MartletHTTPClient
import MartletJSON

/// The temporary credentials in a provider's response.
struct RoleGrant {
  /// STS sends these with the status 400, also when it cannot reach the token's issuer.
  private static let transientCodes: Set<String> = [
    "IDPCommunicationError", "InvalidIdentityToken",
  ]

  /// A field of a JSON response. Values other than texts are ignored.
  private struct Field: Decodable {
    let text: String?

    init(from decoder: any Decoder) { text = try? String(from: decoder) }
  }

  let credentials: S3Credentials
  let expiry: Timestamp

  /// Parses a response of STS.
  init(xml body: [UInt8]) throws(S3Failure) {
    let result = XMLElement.parse(body)?.all("AssumeRoleWithWebIdentityResult").first
    let fields = result?.all("Credentials").first
    try self.init(tokenField: "SessionToken") { fields?[$0] }
  }

  /// Parses a response of a container's agent or of the instance metadata service.
  init(json body: [UInt8], hiding secrets: [String]) throws(S3Failure) {
    let object = try? JSONDocument.decode([String: Field].self, from: body)
    if let code = object?["Code"]?.text, code != "Success" {
      throw Self.refusal(ResponseHead(status: 200), body, hiding: secrets)
    }
    try self.init(tokenField: "Token") { object?[$0]?.text }
  }

  private init(tokenField: String, field: (String) -> String?) throws(S3Failure) {
    func required(_ name: String) throws(S3Failure) -> String {
      let text = TextList.trimmed(field(name) ?? "")
      guard !text.isEmpty else { throw .invalidResponse("no \(name)") }
      return text
    }
    let keyID = try required("AccessKeyId")
    let secret = try required("SecretAccessKey")
    let token = try required(tokenField)
    let time = try required("Expiration")
    guard let date = try? Date(time, strategy: .iso8601) else {
      throw .invalidResponse("Expiration is not a time")
    }
    expiry = Timestamp(milliseconds: Int64(date.timeIntervalSince1970 * 1000))
    do {
      credentials = try S3Credentials(
        keyID: keyID,
        secret: secret,
        sessionToken: token,
        origin: "it"
      )
    } catch {
      throw .invalidResponse("\(error)")
    }
  }

  /// Explains an error response. Of a document, it quotes only the code and the message.
  static func refusal(_ head: ResponseHead, _ body: [UInt8], hiding secrets: [String]) -> S3Failure
  {
    var parts: [String] = []
    if let root = XMLElement.parse(body) {
      let error = root.all("Error").first ?? root
      parts = ["Code", "Message"].compactMap { error[$0] }
    } else if let object = try? JSONDocument.decode([String: Field].self, from: body) {
      parts = ["Code", "code", "Message", "message"].compactMap { object[$0]?.text }
    } else if !body.contains(where: { "<{".utf8.contains($0) }) {
      parts = [TextList.trimmed(String(decoding: body, as: UTF8.self))]
    }
    var message = parts.joined(separator: ": ")
    for secret in secrets { message.replace(secret, with: "[hidden]") }
    let isBusy = S3Failure.transientStatuses.contains(head.status) || parts.first == "Throttling"
    let isTransient = isBusy || transientCodes.contains(parts.first ?? "")
    let label = "HTTP status \(head.status)"
    return S3Failure(
      kind: isBusy ? .unavailable : .denied,
      description: message.isEmpty ? label : "\(S3Failure.quote(message)) (\(label))",
      isTransient: isTransient,
      // With a status, a tool would wait for minutes because of a token that may simply be wrong.
      status: isTransient && !isBusy ? nil : head.status,
      retryAfter: head.retryAfter
    )
  }
}
