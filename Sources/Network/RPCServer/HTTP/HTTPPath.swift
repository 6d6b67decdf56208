import MartletBase

/// Treats paths as Go's router does.
package enum HTTPPath {
  /// The path without empty, `.` and `..` parts; nil when `path` has none. A slash at its end is kept.
  package static func cleaned(_ path: String) -> String? {
    var parts: [Substring] = []
    for part in path.split(separator: "/", omittingEmptySubsequences: true) where part != "." {
      if part == ".." {
        _ = parts.popLast()
      } else {
        parts.append(part)
      }
    }
    var clean = "/" + parts.joined(separator: "/")
    if path.hasSuffix("/"), !parts.isEmpty { clean += "/" }
    return clean == path ? nil : clean
  }

  /// Sends the client to another path, with the query that it had.
  package static func redirect(_ request: HTTPRequest, to path: String) -> HTTPResponse {
    redirect(request, to: Array(path.utf8), plainMarks: "$&+,/:;=@")
  }

  /// `plainMarks` are the characters besides the unreserved ones that are not percent-encoded.
  package static func redirect(
    _ request: HTTPRequest,
    to path: [UInt8],
    plainMarks: String
  ) -> HTTPResponse {
    let location =
      PercentCoding.encode(path, keeping: plainMarks)
      + (request.query.isEmpty ? "" : "?\(request.query)")
    var headers = [(name: "location", value: location)]
    guard request.method == "GET" || request.method == "HEAD" else {
      return HTTPResponse(status: 301, headers: headers, body: .bytes([]))
    }
    headers.append(("content-type", "text/html; charset=utf-8"))
    let text = "<a href=\"\(markupEscaped(location))\">Moved Permanently</a>.\n\n"
    return HTTPResponse(status: 301, headers: headers, body: .bytes(Array(text.utf8)))
  }

  private static func markupEscaped(_ text: String) -> String {
    text.reduce(into: "") { result, character in
      switch character {
      case "&": result += "&amp;"
      case "<": result += "&lt;"
      case ">": result += "&gt;"
      case "\"": result += "&#34;"
      case "'": result += "&#39;"
      default: result.append(character)
      }
    }
  }
}
