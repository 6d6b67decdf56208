import MartletBase
import MartletFiles
import MartletFlags
import MartletHTTPClient

/// Requests credentials from a `RoleProvider`. The calls block, and make one attempt.
struct RoleClient {
  private static let timeout = Duration.seconds(10)
  /// The limit for a response and for a token file. Both have a few KiB.
  private static let bytesMax = 64 << 10
  private static let pathSecretLengthMin = 16

  let provider: RoleProvider
  private let http: HTTPClient

  /// Makes no request.
  init(_ provider: RoleProvider, caFile: String?) throws(ObjectStoreError) {
    self.provider = provider
    http = try .forAWS(provider.server, through: provider.proxy, caFile: caFile)
  }

  var route: String { http.route }

  /// Reads a token file each time, because Kubernetes rotates it.
  func fetch() throws(S3Failure) -> RoleGrant {
    switch provider.kind {
    case .webIdentity(let role, let sessionName, let tokenFile):
      return try assume(role, as: sessionName, token: Self.readToken(tokenFile))
    case .container(let tokenFile, var token):
      if let tokenFile {
        token = try Self.readToken(tokenFile)
      } else if let text = token {
        token = try Self.line(Array(text.utf8), of: "AWS_CONTAINER_AUTHORIZATION_TOKEN")
      }
      var request = HTTPRequest(method: "GET", target: provider.target)
      request.headers["Accept"] = "application/json"
      request.headers["Authorization"] = token
      // In ECS, the path alone gives access to the credentials.
      let parts: [Substring] = provider.target.split { "/?&=".contains($0) }
      var secrets = parts.filter { $0.count >= Self.pathSecretLengthMin }.map { String($0) }
      if let value = token?.split(separator: " ").last { secrets.append(String(value)) }
      return try RoleGrant(json: send(request, hiding: secrets), hiding: secrets)
    case .instance: return try fetchInstanceRole()
    }
  }

  private func assume(
    _ role: String,
    as sessionName: String,
    token: String
  ) throws(S3Failure) -> RoleGrant {
    let fields: KeyValuePairs = [
      "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": role,
      "RoleSessionName": sessionName, "WebIdentityToken": token,
    ]
    let form = fields.map { "\($0)=\(PercentCoding.encode($1.utf8))" }.joined(separator: "&")
    var request = HTTPRequest(method: "POST", target: provider.target, body: Array(form.utf8))
    request.headers["Content-Type"] = "application/x-www-form-urlencoded"
    return try RoleGrant(xml: send(request, hiding: [token, PercentCoding.encode(token.utf8)]))
  }

  /// Uses IMDSv2, and never falls back to requests without a token.
  private func fetchInstanceRole() throws(S3Failure) -> RoleGrant {
    var request = HTTPRequest(method: "PUT", target: provider.target + "/api/token", body: [])
    request.headers["X-aws-ec2-metadata-token-ttl-seconds"] = "300"
    let token: String
    do {
      token = try Self.line(send(request, hiding: []), of: "the metadata token")
    } catch var failure {
      failure.description += "; IMDSv2 must be enabled, with a hop limit of 2 for a container"
      throw failure
    }
    request = HTTPRequest(
      method: "GET",
      target: provider.target + "/meta-data/iam/security-credentials/",
      headers: ["X-aws-ec2-metadata-token": token]
    )
    do {
      request.target += try Self.line(send(request, hiding: [token]), of: "the role's name")
    } catch var failure {
      if failure.status == 404 { failure.description = "the instance has no IAM role" }
      throw failure
    }
    return try RoleGrant(json: send(request, hiding: [token]), hiding: [token])
  }

  /// Returns the body of a successful response.
  private func send(_ request: HTTPRequest, hiding secrets: [String]) throws(S3Failure) -> [UInt8] {
    var request = request
    request.timeout = Self.timeout
    let head: ResponseHead
    let body: [UInt8]
    do {
      (head, body) = try http.fetch(request, bytesMax: Self.bytesMax)
    } catch {
      throw S3Failure(description: S3Failure.quote("\(error)"), isTransient: true)
    }
    guard head.isSuccess else { throw RoleGrant.refusal(head, body, hiding: secrets) }
    return body
  }

  private static func readToken(_ path: String) throws(S3Failure) -> String {
    let bytes: [UInt8]
    do {
      bytes = try EditedFile.decoded(try OpenFile(reading: path).read(bytesMax: bytesMax + 1))
    } catch {
      // The file may be in the middle of its replacement.
      throw S3Failure(description: "cannot read the token: \(error)", isTransient: true)
    }
    return try line(bytes, of: "the token in \(path)")
  }

  /// The text without white space around it, if that is safe in a request's head.
  private static func line(_ bytes: [UInt8], of subject: String) throws(S3Failure) -> String {
    let text = TextList.trimmed(String(decoding: bytes, as: UTF8.self))
    guard !text.isEmpty, bytes.count <= bytesMax,
      text.utf8.allSatisfy({ (0x20...0x7e).contains($0) })
    else {
      let cause = "\(subject) is empty, too long, or not one line of ASCII"
      throw S3Failure(description: cause, isTransient: true)
    }
    return text
  }
}
