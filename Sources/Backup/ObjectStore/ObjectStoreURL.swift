import MartletBase
import MartletHTTPClient
import MartletURLs

/// The address of an `ObjectStore`: `file:///DIR` or `s3://BUCKET/PREFIX`. Percent-encoded bytes are decoded.
package struct ObjectStoreURL: Hashable, Sendable, CustomStringConvertible {
  enum Place: Hashable {
    case directory(String)
    /// The prefix is empty or ends with a slash.
    case bucket(String, prefix: String)
  }

  /// The URL without a slash at the end.
  package let description: String
  let place: Place

  /// Checks the syntax only. Errors do not repeat the URL, since it may contain a password.
  package init(_ text: String) throws(ObjectStoreError) {
    guard let separator = text.firstRange(of: "://") else {
      let hint = text.hasPrefix("/") ? "; for a directory, put file:// before the path" : ""
      throw Self.invalid("expected file:///DIR or s3://BUCKET/PREFIX\(hint)")
    }
    var rest: Substring = text[separator.upperBound...]
    while rest.count > 1, rest.last == "/" { rest.removeLast() }
    description = text[..<separator.upperBound].lowercased() + rest
    // A path may have spaces and other characters that a URL must encode.
    guard let url = URLParts(PercentCoding.encode(description.utf8, keeping: "%:/?#@")) else {
      throw Self.invalid(
        "not a valid URL; write %25 for '%', and give credentials and servers in the AWS_* variables"
      )
    }
    switch url.scheme {
    case "file": place = try Self.directory(url)
    case "s3": place = try Self.bucket(url)
    default: throw Self.invalid("unsupported scheme; expected file:///DIR or s3://BUCKET/PREFIX")
    }
  }

  /// The decoded path of a `file://` URL.
  package var directory: String? {
    if case .directory(let path) = place { path } else { nil }
  }

  /// Whether a provider may charge for each request.
  package var isMetered: Bool {
    if case .bucket = place { true } else { false }
  }

  /// Makes the store, without any request to it. `environment` looks up the `AWS_*` and proxy variables.
  /// Only with `allowsInstanceRole` may the store contact EC2's metadata service.
  package func open(
    retries: RetryPolicy = .member,
    allowsInstanceRole: Bool = false,
    environment: (String) -> String?
  ) throws(ObjectStoreError) -> any ObjectStore {
    switch place {
    case .directory(let path): return DirectoryStore(root: path, url: description)
    case .bucket(let bucket, let prefix):
      return try S3Store(
        bucket: bucket,
        prefix: prefix,
        url: description,
        retries: retries,
        allowsInstanceRole: allowsInstanceRole,
        environment: environment
      )
    }
  }

  private static func directory(_ url: URLParts) throws(ObjectStoreError) -> Place {
    guard url.host.isEmpty || url.host == "localhost", url.user == nil, url.port == nil,
      !url.path.isEmpty
    else {
      throw invalid("a file URL needs an absolute path, with three slashes: file:///DIR")
    }
    return .directory(try decodedPath(of: url))
  }

  private static func bucket(_ url: URLParts) throws(ObjectStoreError) -> Place {
    guard url.user == nil else {
      throw invalid(
        "credentials do not belong in the URL; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
      )
    }
    guard url.port == nil else {
      throw invalid("expected a bucket after s3://; set AWS_ENDPOINT_URL to name a server")
    }
    let parts = try decodedPath(of: url).utf8.split(
      separator: UInt8(ascii: "/"),
      omittingEmptySubsequences: false
    ).dropFirst().map { String(decoding: $0, as: UTF8.self) }
    guard ObjectName.isComponent(String(url.host.map { $0 == "_" ? "-" : $0 })) else {
      throw invalid("expected a bucket name after s3://, of letters, digits, '-', '.' and '_'")
    }
    guard !parts.contains(where: { ["", ".", ".."].contains($0) }) else {
      throw invalid("the prefix must not contain '//', or '.' or '..' as a folder")
    }
    return .bucket(url.host, prefix: parts.map { $0 + "/" }.joined())
  }

  private static func decodedPath(of url: URLParts) throws(ObjectStoreError) -> String {
    guard url.query == nil, url.fragment == nil else {
      throw invalid("a query or fragment is not supported; write %3F for '?' and %23 for '#'")
    }
    guard let text = String(validating: PercentCoding.decode(url.path.utf8), as: UTF8.self),
      !text.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
    else { throw invalid("the path must be UTF-8 without control characters") }
    return text
  }

  private static func invalid(_ reason: String) -> ObjectStoreError {
    ObjectStoreError(.configuration, reason)
  }
}
