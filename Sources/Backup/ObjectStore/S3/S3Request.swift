import MartletBase
import MartletCrypto
import MartletHTTPClient

struct S3Request {
  var method: String
  /// Empty for a request to the bucket.
  var key = ""
  var query: [String: String] = [:]
  var headers: [String: String] = [:]
  var body: [UInt8]?
  /// How long no byte may be sent or received.
  var stallTimeout = Duration.seconds(20)
  /// The limit for one attempt.
  var timeout: Duration?

  func signed(for endpoint: S3Endpoint, with credentials: S3Credentials) throws -> HTTPRequest {
    var headers = headers
    if let body {
      let isDocument = method == "POST" && !body.isEmpty
      headers["Content-Type"] = isDocument ? "application/xml" : "application/octet-stream"
      // Batched deletions require it, and so do uploads to a bucket with Object Lock.
      headers["Content-MD5"] = MD5.of(body).map { Base64.encode($0) }
    }
    let target = endpoint.target(key: key, query: query)
    return HTTPRequest(
      method: method,
      target: target.description,
      headers: try S3Signer(credentials: credentials, region: endpoint.region)
        .sign(
          method,
          target,
          host: endpoint.server.authority,
          headers: headers,
          body: body ?? [],
          at: .now
        ),
      body: body,
      stallTimeout: stallTimeout,
      timeout: timeout
    )
  }
}
