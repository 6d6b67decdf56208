import MartletBase
import MartletHTTPClient
import MartletTLS
import MartletURLs

/// The service that issues the credentials of the machine's role, according to the `AWS_*` variables. It has no I/O.
struct RoleProvider {
  enum Kind: Equatable {
    case webIdentity(role: String, sessionName: String, tokenFile: String)
    /// The file takes precedence over the token.
    case container(tokenFile: String?, token: String?)
    case instance
  }

  private static let ecsHost = "169.254.170.2"
  /// The agents of ECS and EKS, and IPv6's loopback address.
  private static let containerHosts = [ecsHost, "169.254.170.23", "fd00:ec2::23", "::1"]
  private static let instanceHosts = ["ipv4": "169.254.169.254", "ipv6": "fd00:ec2::254"]

  let kind: Kind
  let server: HTTPOrigin
  /// The path and the query. That of a container may be a secret.
  let target: String
  /// Only STS is reached through a proxy. The other services would return the identity of the proxy's machine.
  var proxy: HTTPProxy?

  /// For messages.
  var name: String {
    switch kind {
    case .webIdentity(let role, _, _): "the web identity role \(S3Failure.quote(role))"
    case .container: "the container's role"
    case .instance: "the instance role"
    }
  }

  /// Returns nil if no role is configured. `variable` returns nil for an empty variable.
  static func select(
    region: String,
    allowsInstanceRole: Bool,
    variable: (String) -> String?
  ) throws(ObjectStoreError) -> RoleProvider? {
    if let provider = try webIdentity(region: region, variable) { return provider }
    if let provider = try container(variable) { return provider }
    return allowsInstanceRole ? try instance(variable) : nil
  }

  private static func webIdentity(
    region: String,
    _ variable: (String) -> String?
  ) throws(ObjectStoreError) -> RoleProvider? {
    guard let file = variable("AWS_WEB_IDENTITY_TOKEN_FILE") else { return nil }
    guard let role = variable("AWS_ROLE_ARN") else {
      throw invalid("AWS_WEB_IDENTITY_TOKEN_FILE requires AWS_ROLE_ARN")
    }
    var server = S3Endpoint.amazon("sts", in: region)
    var path = ""
    let name = variable("AWS_ENDPOINT_URL_STS") == nil ? "AWS_ENDPOINT_URL" : "AWS_ENDPOINT_URL_STS"
    if let url = variable(name) { (server, path) = try S3Endpoint.split(url, from: name) }
    let session = variable("AWS_ROLE_SESSION_NAME") ?? "martlet-\(Timestamp.now.milliseconds)"
    return RoleProvider(
      kind: .webIdentity(role: role, sessionName: session, tokenFile: file),
      server: server,
      target: path.isEmpty ? "/" : path,
      proxy: try HTTPProxy.forAWS(server, variable: variable)
    )
  }

  private static func container(
    _ variable: (String) -> String?
  ) throws(ObjectStoreError) -> RoleProvider? {
    let relativeName = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
    let path = variable(relativeName)
    guard path?.hasPrefix("/") != false else { throw invalid("\(relativeName) must begin with /") }
    let name = path == nil ? "AWS_CONTAINER_CREDENTIALS_FULL_URI" : relativeName
    guard let text = path.map({ "http://\(ecsHost)\($0)" }) ?? variable(name) else { return nil }
    guard let url = URLParts(text), url.isHTTP, url.user == nil, let server = HTTPOrigin(url) else {
      throw invalid("\(name) must give a valid http or https URL, without a user name")
    }
    guard server.isSecure || isLocal(server.host) else {
      throw invalid("\(name) must use https, a loopback address, or the agent of ECS or EKS")
    }
    return RoleProvider(
      kind: .container(
        tokenFile: variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        token: variable("AWS_CONTAINER_AUTHORIZATION_TOKEN")
      ),
      server: server,
      target: (url.path.isEmpty ? "/" : url.path) + (url.query.map { "?\($0)" } ?? "")
    )
  }

  private static func isLocal(_ host: String) -> Bool {
    guard let address = HostNames.address(host) else { return host.lowercased() == "localhost" }
    if address.count == 4, address[0] == 127 { return true }
    return containerHosts.contains { HostNames.address($0) == address }
  }

  private static func instance(
    _ variable: (String) -> String?
  ) throws(ObjectStoreError) -> RoleProvider {
    guard variable("AWS_EC2_METADATA_DISABLED")?.lowercased() != "true" else {
      throw invalid("no credentials; AWS_EC2_METADATA_DISABLED turns off --backup-instance-role")
    }
    let name = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
    guard let host = instanceHosts[variable("\(name)_MODE")?.lowercased() ?? "ipv4"] else {
      throw invalid("\(name)_MODE must be IPv4 or IPv6")
    }
    var server = HTTPOrigin(isSecure: false, host: host)
    var path = ""
    if let url = variable(name) { (server, path) = try S3Endpoint.split(url, from: name) }
    return RoleProvider(kind: .instance, server: server, target: path + "/latest")
  }

  private static func invalid(_ reason: String) -> ObjectStoreError {
    ObjectStoreError(.configuration, reason)
  }
}
