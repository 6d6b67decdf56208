import MartletBase

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// A URL of the form `SCHEME://AUTHORITY...`, as `URLComponents` reads it.
package struct URLParts {
  /// In lower case.
  package let scheme: String
  /// Decoded, and without the brackets of an IPv6 address. May be empty.
  package let host: String
  package let port: Int?
  /// These parts are still percent-encoded.
  package let user: String?
  package let password: String?
  package let path: String
  package let query: String?
  package let fragment: String?

  /// Returns nil if the URL has an invalid character. Foundation could encode it, but would also encode the escapes
  /// around it again: `/a%20b c` would become `/a%2520b%20c`.
  package init?(_ text: String) {
    self.init(URLComponents(string: text, encodingInvalidCharacters: false))
  }

  /// Reads `[SCHEME://]HOST[:PORT][/PATH]`. The host may have characters that a URL must encode, as in `[fe80::1%eth0]`.
  package init?(endpoint text: String, defaultScheme: String = "http") {
    self.init(URLComponents(string: text.contains("://") ? text : "\(defaultScheme)://\(text)"))
    guard user == nil, query == nil, fragment == nil, !host.contains(" "), !text.hasSuffix(":")
    else { return nil }
  }

  private init?(_ url: URLComponents?) {
    // `host` would turn Punycode into Unicode in programs that have ICU. `port` is nil after an overflow.
    guard let url, let scheme = url.scheme, let host = url.encodedHost,
      url.rangeOfPort == nil || (url.port ?? Int.max) <= Int(UInt16.max)
    else { return nil }
    self.scheme = scheme.lowercased()
    self.host = PercentCoding.decode(
      text: host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : host
    )
    port = url.port
    user = url.percentEncodedUser
    password = url.percentEncodedPassword
    path = url.percentEncodedPath
    query = url.percentEncodedQuery
    fragment = url.percentEncodedFragment
  }

  /// Whether the scheme is `http` or `https`.
  package var isHTTP: Bool { scheme == "http" || scheme == "https" }

  /// Whether the path is more than a slash.
  package var hasPath: Bool { !path.isEmpty && path != "/" }
}
