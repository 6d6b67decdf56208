import MartletBase

/// Treats paths as Go's router does.
package enum HTTPPath {
  /// A request's path and query. If they are not UTF-8, their other bytes than ASCII are percent-encoded, so that
  /// none is lost.
  static func text(ofTarget bytes: UnsafeRawBufferPointer) -> String {
    String(validating: bytes, as: UTF8.self) ?? PercentCoding.encode(bytes) { $0 < 0x80 }
  }

  /// The path without empty, `.` and `..` parts; nil when `path` has none. A slash at its end is kept.
  package static func cleaned(_ path: String) -> String? {
    cleaned(Array(path.utf8)).map { String(decoding: $0, as: UTF8.self) }
  }

  /// Works on bytes, because a slash and a combining mark are one `Character`. A result that began with two slashes
  /// would redirect the client to another host.
  package static func cleaned(_ path: [UInt8]) -> [UInt8]? {
    let slash = UInt8(ascii: "/")
    var parts: [ArraySlice<UInt8>] = []
    for part in path.split(separator: slash) where !part.elementsEqual(".".utf8) {
      if part.elementsEqual("..".utf8) {
        _ = parts.popLast()
      } else {
        parts.append(part)
      }
    }
    var clean: [UInt8] = [slash] + parts.joined(separator: [slash])
    if path.last == slash, !parts.isEmpty { clean.append(slash) }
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
    text.unicodeScalars.reduce(into: "") { result, scalar in
      switch scalar {
      case "&": result += "&amp;"
      case "<": result += "&lt;"
      case ">": result += "&gt;"
      case "\"": result += "&#34;"
      case "'": result += "&#39;"
      default: result.unicodeScalars.append(scalar)
      }
    }
  }
}
