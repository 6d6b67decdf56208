import MartletBase
import MartletFiles
import MartletHTTPClient
import MartletTLS
import MartletURLs

/// The endpoint for a bucket's requests, according to the `AWS_*` variables.
struct S3Endpoint {
  private static let styleVariable = "AWS_S3_ADDRESSING_STYLE"

  let bucket: String
  let region: String
  let caFile: String?
  /// The server without the bucket, and the path that its URL has.
  private let service: HTTPOrigin
  private let basePath: String
  /// Whether the bucket is in the host name ("virtual-hosted style") instead of the path.
  private var isBucketInHost: Bool
  private let isStyleChosen: Bool

  /// `variable` returns nil for an empty variable.
  init(bucket: String, variable: (String) -> String?) throws(ObjectStoreError) {
    func first(_ names: String...) -> (name: String, value: String)? {
      names.compactMap { name in variable(name).map { (name, $0) } }.first
    }
    let (source, region) = first("AWS_REGION", "AWS_DEFAULT_REGION") ?? ("", "us-east-1")
    guard region.utf8.count <= 64, PercentCoding.encode(region.utf8) == region else {
      throw ObjectStoreError(.configuration, "\(source) must be a region such as eu-west-1")
    }
    self.bucket = bucket
    self.region = region
    let custom = first("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
    if let (name, url) = custom {
      (service, basePath) = try Self.split(url, from: name)
    } else {
      service = Self.amazon("s3", in: region)
      basePath = ""
    }
    let style = variable(Self.styleVariable) ?? "auto"
    guard ["auto", "path", "virtual"].contains(style) else {
      throw ObjectStoreError(.configuration, "\(Self.styleVariable) must be auto, path or virtual")
    }
    let isHostName = HostNames.address(service.host) == nil
    guard style != "virtual" || isHostName else {
      throw ObjectStoreError(
        .configuration,
        "\(Self.styleVariable)=virtual needs a host name in AWS_ENDPOINT_URL, not an IP address"
      )
    }
    // Amazon's wildcard certificate covers only one label.
    let isLabel = bucket.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "-" }
    isStyleChosen = style != "auto"
    isBucketInHost = style == "virtual" || (style == "auto" && custom == nil && isLabel)
    caFile = variable("AWS_CA_BUNDLE")
    do {
      if let caFile { try OpenFile(reading: caFile).close() }
    } catch {
      throw ObjectStoreError(.configuration, "AWS_CA_BUNDLE: \(error)")
    }
  }

  var server: HTTPOrigin {
    var server = service
    if isBucketInHost { server.host = "\(bucket).\(service.host)" }
    return server
  }

  /// The endpoint to use if this one demands the bucket in the host name; nil if that is no option.
  var withBucketInHost: S3Endpoint? {
    guard !isBucketInHost, !isStyleChosen, HostNames.address(service.host) == nil else {
      return nil
    }
    var other = self
    other.isBucketInHost = true
    return other
  }

  /// The address of an object, or of the bucket if `key` is empty.
  func target(key: String, query: [String: String]) -> S3Signer.Target {
    let folder = isBucketInHost ? basePath : "\(basePath)/\(bucket)"
    let hasSlash = !key.isEmpty || isBucketInHost
    return S3Signer.Target(path: folder + (hasSlash ? "/" : "") + key, query: query)
  }

  /// The regional endpoint of one of Amazon's services.
  static func amazon(_ service: String, in region: String) -> HTTPOrigin {
    let host = "\(service).\(region).amazonaws.com" + (region.hasPrefix("cn-") ? ".cn" : "")
    return HTTPOrigin(isSecure: true, host: host)
  }

  /// Returns the server and the path, without a slash at its end. `name` is the variable, for errors.
  static func split(
    _ text: String,
    from name: String
  ) throws(ObjectStoreError) -> (HTTPOrigin, String) {
    guard let url = URLParts(text), url.isHTTP, let server = HTTPOrigin(url), url.user == nil,
      url.query == nil, url.fragment == nil,
      PercentCoding.encode(url.path.utf8, keeping: "/") == url.path
    else {
      throw ObjectStoreError(
        .configuration,
        "\(name) must have the form https://HOST[:PORT] or http://HOST[:PORT]"
      )
    }
    return (server, url.path.split(separator: "/").map { "/\($0)" }.joined())
  }
}
