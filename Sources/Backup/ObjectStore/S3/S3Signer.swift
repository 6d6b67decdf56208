import MartletBase
import MartletCrypto
import MartletHTTPClient

/// AWS Signature Version 4 for S3, in the `Authorization` header.
struct S3Signer {
  let credentials: S3Credentials
  let region: String

  /// The path and the query of a request, in the canonical form. They are sent exactly as they are signed.
  struct Target: CustomStringConvertible {
    let path: String
    let query: String

    /// Encodes `path` and `query`. S3 does not normalize paths.
    init(path: String, query: [String: String]) {
      let parameters = query.map {
        (PercentCoding.encode($0.key.utf8), PercentCoding.encode($0.value.utf8))
      }
      self.path = PercentCoding.encode(path.utf8, keeping: "/")
      self.query = parameters.sorted { $0.0 < $1.0 }.map { "\($0.0)=\($0.1)" }.joined(
        separator: "&"
      )
    }

    var description: String { query.isEmpty ? path : "\(path)?\(query)" }
  }

  /// Returns `headers` with those of the signature, which covers them all, the host and the body.
  func sign(
    _ method: String,
    _ target: Target,
    host: String,
    headers: [String: String],
    body: [UInt8],
    at time: Timestamp
  ) throws -> [String: String] {
    let instant: String = String(time.description.prefix(19)).filter { !"-:".contains($0) } + "Z"
    let scope = [String(instant.prefix(8)), region, "s3", "aws4_request"]
    let bodyHash = Hex.encode(Digest.of(body, .sha256))
    var headers = headers
    headers["x-amz-content-sha256"] = bodyHash
    headers["x-amz-date"] = instant
    headers["x-amz-security-token"] = credentials.sessionToken

    var fields = [(name: "host", value: host)]
    for (name, value) in headers {
      fields.append((name.lowercased(), value.split(separator: " ").joined(separator: " ")))
    }
    fields.sort { $0.name < $1.name }
    let names = fields.map(\.name).joined(separator: ";")
    let lines = fields.map { "\($0.name):\($0.value)\n" }.joined()
    let request = [method, target.path, target.query, lines, names, bodyHash].joined(
      separator: "\n"
    )
    let requestHash = Hex.encode(Digest.of(Array(request.utf8), .sha256))
    let scopeText = scope.joined(separator: "/")
    let statement = ["AWS4-HMAC-SHA256", instant, scopeText, requestHash].joined(separator: "\n")

    // The parts of the scope derive the key, and the last step yields the signature.
    var code = Array("AWS4\(credentials.secret)".utf8)
    for message in scope + [statement] {
      code = try SignatureKey(code, .privateKey, for: .hs256).signature(of: Array(message.utf8))
    }
    headers["Authorization"] =
      "AWS4-HMAC-SHA256 Credential=\(credentials.keyID)/\(scopeText), SignedHeaders=\(names), "
      + "Signature=\(Hex.encode(code))"
    return headers
  }
}
