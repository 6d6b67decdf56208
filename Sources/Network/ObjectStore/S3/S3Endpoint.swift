import MartletFiles

/// Where the requests for a bucket go, according to the `AWS_*` variables.
struct S3Endpoint {
  let bucket: String
  let region: String
  /// The scheme, host and port.
  let server: String
  /// Empty if the host name selects the bucket.
  private let bucketPath: String
  let caFile: String?

  /// `variable` returns nil for an empty variable.
  init(bucket: String, variable: (String) -> String?) throws(ObjectStoreError) {
    func first(_ names: String...) -> (name: String, value: String)? {
      names.compactMap { name in variable(name).map { (name, $0) } }.first
    }
    let (source, region) = first("AWS_REGION", "AWS_DEFAULT_REGION") ?? ("", "us-east-1")
    guard region.utf8.count <= 64, PercentEncoding.encode(region) == region else {
      throw ObjectStoreError(.configuration, "\(source) must be a region such as eu-west-1")
    }
    self.bucket = bucket
    self.region = region
    if let (name, url) = first("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL") {
      let custom = try Self.split(url, from: name)
      (server, bucketPath) = (custom.server, "\(custom.path)/\(bucket)")
    } else {
      let host = "s3.\(region).amazonaws.com" + (region.hasPrefix("cn-") ? ".cn" : "")
      // The wildcard certificate covers only one label.
      let isLabel = bucket.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "-" }
      server = isLabel ? "https://\(bucket).\(host)" : "https://\(host)"
      bucketPath = isLabel ? "" : "/\(bucket)"
    }
    caFile = variable("AWS_CA_BUNDLE")
    do {
      if let caFile { try OpenFile(reading: caFile).close() }
    } catch {
      throw ObjectStoreError(.configuration, "AWS_CA_BUNDLE: \(error)")
    }
  }

  /// The URL of an object, or of the bucket if `key` is empty. It is in the canonical form of Signature Version 4,
  /// which every version of libcurl signs correctly: encoded once, with sorted parameters that all have an `=`.
  func url(key: String, query: [String: String]) -> String {
    let hasSlash = !key.isEmpty || bucketPath.isEmpty
    let path =
      bucketPath + (hasSlash ? "/" : "") + PercentEncoding.encode(key, keepingSlashes: true)
    let parameters = query.sorted { $0.key < $1.key }.map {
      "\($0.key)=\(PercentEncoding.encode($0.value))"
    }
    return server + path + (query.isEmpty ? "" : "?" + parameters.joined(separator: "&"))
  }

  private static func split(
    _ url: String,
    from name: String
  ) throws(ObjectStoreError) -> (server: String, path: String) {
    let scheme = ["http://", "https://"].first { url.lowercased().hasPrefix($0) }
    let parts = url.dropFirst(scheme?.count ?? 0).split(separator: "/").map(String.init)
    guard let scheme, let host = parts.first,
      host.utf8.allSatisfy({ ObjectName.isAllowed($0) || "_:[]".utf8.contains($0) }),
      parts.dropFirst().allSatisfy({ PercentEncoding.encode($0) == $0 })
    else {
      throw ObjectStoreError(
        .configuration,
        "\(name) must have the form https://HOST[:PORT] or http://HOST[:PORT]"
      )
    }
    return (scheme + host, parts.dropFirst().map { "/" + $0 }.joined())
  }
}
