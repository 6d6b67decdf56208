import MartletHTTPClient

/// Why one attempt of a request failed. `S3Client` retries it or converts it into an `ObjectStoreError`.
struct S3Failure: Error, CustomStringConvertible {
  private static let transientCodes: Set<String> = [
    "InternalError", "ServiceUnavailable", "SlowDown", "RequestTimeout", "OperationAborted",
    "Throttling", "RequestLimitExceeded", "IncompleteBody", "BadDigest",
    "XAmzContentSHA256Mismatch",
  ]
  /// Proxies have server errors of their own, such as 520. Those for a missing feature and for a full disk last.
  static let transientStatuses: Set<Int> = Set(500...599).subtracting([501, 505, 507]).union([
    408, 429,
  ])
  private static let pathStyleCodes: Set<String> = [
    "SecondLevelDomainForbidden", "PathStyleDomainForbidden",
  ]
  private static let staleCredentialsCodes: Set<String> = [
    "ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidAccessKeyId",
  ]
  private static let quotedScalarsMax = 400

  var kind = ObjectStoreError.Kind.unavailable
  var description: String
  var isTransient = false
  /// S3's error code, if the server sent one.
  var code: String?
  /// The status of an error response; nil for any other failure.
  var status: Int?
  /// The pause that an error response asks for.
  var retryAfter: Duration?

  /// Whether the server has rejected a request that has the bucket in its path, as Alibaba and Tencent do.
  var demandsBucketInHost: Bool { Self.pathStyleCodes.contains(code ?? "") }

  /// Whether the server may accept renewed credentials.
  var demandsNewCredentials: Bool { Self.staleCredentialsCodes.contains(code ?? "") }

  /// A response that is not what S3 specifies. A proxy may have cut it off, so it is worth another attempt.
  static func invalidResponse(_ detail: String) -> S3Failure {
    S3Failure(description: "invalid response from the server: \(detail)", isTransient: true)
  }

  /// Text from a server, shortened and with all but printable ASCII escaped.
  static func quote(_ text: String) -> String {
    let scalars = text.unicodeScalars.prefix(quotedScalarsMax)
    return "\"" + scalars.map { $0 == "'" ? "'" : $0.escaped(asASCII: true) }.joined() + "\""
  }
}

extension S3Failure {
  /// Explains an error response. `document` has the children `Code` and `Message`.
  init(head: ResponseHead, document: XMLElement?, endpoint: S3Endpoint, sent: S3Credentials?) {
    let code = document?["Code"].flatMap { ObjectName.isComponent($0) && $0.count < 64 ? $0 : nil }
    let region = head.headers["x-amz-bucket-region"] ?? document?["Region"]
    let label = code ?? "HTTP status \(head.status)"
    if let (kind, cause) = Self.cause(of: code ?? "", endpoint: endpoint) {
      self.init(kind: kind, description: "\(cause) (\(label))")
    } else if let region, region != endpoint.region, [301, 307, 400].contains(head.status) {
      let cause = "the bucket is in the region \(Self.quote(region)), not in \(endpoint.region)"
      self.init(kind: .configuration, description: "\(cause); set AWS_REGION (\(label))")
    } else if (300..<400).contains(head.status) {
      let cause = "\(endpoint.server) sent a redirect; check AWS_REGION and AWS_ENDPOINT_URL"
      self.init(kind: .configuration, description: "\(cause) (\(label))")
    } else if head.status == 407 {
      let cause = "the proxy denied access; check the user and password in its URL"
      self.init(kind: .denied, description: "\(cause) (\(label))")
    } else {
      let isDenied = [401, 403].contains(head.status) || code == "AccessDenied"
      var message = document?["Message"] ?? ""
      for secret in [sent?.secret, sent?.sessionToken] {
        if let secret { message.replace(secret, with: "[hidden]") }
      }
      self.init(
        kind: isDenied ? .denied : .unavailable,
        description: (isDenied
          ? "access denied by \(endpoint.server)" : "error from \(endpoint.server)")
          + (message.isEmpty ? "" : ": \(Self.quote(message))") + " (\(label))",
        isTransient: Self.transientStatuses.contains(head.status)
          || Self.transientCodes.contains(code ?? "")
      )
    }
    self.code = code
    status = head.status
    retryAfter = head.retryAfter
  }

  private static func cause(
    of code: String,
    endpoint: S3Endpoint
  ) -> (ObjectStoreError.Kind, String)? {
    switch code {
    case "NoSuchKey": (.missing, "the object does not exist")
    case "InvalidObjectState":
      (.archived, "the object is in an archive storage class; have the provider retrieve it first")
    case _ where pathStyleCodes.contains(code):
      (
        .configuration,
        "\(endpoint.server) needs the bucket in the host name; give AWS_ENDPOINT_URL a host name, and set "
          + "AWS_S3_ADDRESSING_STYLE=virtual"
      )
    case "NoSuchBucket":
      (.unavailable, "the bucket \(endpoint.bucket) does not exist at \(endpoint.server)")
    case "InvalidAccessKeyId":
      (.denied, "\(endpoint.server) does not know the access key ID; check AWS_ACCESS_KEY_ID")
    case "SignatureDoesNotMatch":
      (.denied, "the secret key is wrong for this access key ID; check AWS_SECRET_ACCESS_KEY")
    case "ExpiredToken", "TokenRefreshRequired": (.denied, "the session token has expired")
    case "InvalidToken": (.denied, "the session token is invalid; check AWS_SESSION_TOKEN")
    case "RequestTimeTooSkewed":
      (.denied, "this machine's clock differs too much from the clock of \(endpoint.server)")
    default: nil
    }
  }
}
