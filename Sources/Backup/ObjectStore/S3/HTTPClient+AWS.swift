import MartletHTTPClient
import MartletTLS

extension HTTPClient {
  /// A client for S3 or for a provider of credentials. `caFile` is the value of `AWS_CA_BUNDLE`.
  static func forAWS(
    _ server: HTTPOrigin,
    through proxy: HTTPProxy?,
    caFile: String?
  ) throws(ObjectStoreError) -> HTTPClient {
    var tls = ClientTLSSettings()
    tls.authoritiesFile = caFile ?? ""
    tls.names.authoritiesFile = "a file, and set AWS_CA_BUNDLE to its path"
    do {
      return try HTTPClient(server, through: proxy, tls: tls)
    } catch {
      throw ObjectStoreError(.configuration, "AWS_CA_BUNDLE: \(error)")
    }
  }
}

extension HTTPProxy {
  static func forAWS(
    _ server: HTTPOrigin,
    variable: (String) -> String?
  ) throws(ObjectStoreError) -> HTTPProxy? {
    do {
      return try select(for: server, variable: variable)
    } catch {
      throw ObjectStoreError(.configuration, error.description)
    }
  }
}
