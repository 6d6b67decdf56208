import MartletBase

/// The parameters of a request, as Go's `http.Request.ParseForm` reads them: those in the body precede those in the query,
/// and a malformed one is skipped. Values are bytes, which `URLComponents.queryItems` would lose unless they are UTF-8.
package struct FormValues: Sendable {
  /// The most parameters of a body or a query. Each takes far more memory than its text.
  private static let pairsMax = 10_000

  private var pairs: [(name: String, value: [UInt8])] = []
  /// Go's message for the first malformed parameter.
  package private(set) var fault: String?

  /// `body` is nil if it is not a form.
  package init(body: [UInt8]? = nil, query: String = "") {
    if let body { add(body) }
    if !query.isEmpty { add(Array(query.utf8)) }
  }

  /// The first value of that name.
  package subscript(name: String) -> [UInt8]? {
    pairs.first { $0.name == name }?.value
  }

  /// All values of that name.
  package func texts(_ name: String) -> [String] {
    pairs.filter { $0.name == name }.map { String(decoding: $0.value, as: UTF8.self) }
  }

  private mutating func add(_ text: [UInt8]) {
    guard text.count(where: { $0 == UInt8(ascii: "&") }) < Self.pairsMax else {
      fault = fault ?? "number of URL query parameters exceeded limit"
      return
    }
    for pair in text.split(separator: UInt8(ascii: "&")) {
      let name: ArraySlice<UInt8> = pair.prefix { $0 != UInt8(ascii: "=") }
      let value: ArraySlice<UInt8> = pair[name.endIndex...].dropFirst()
      if pair.contains(UInt8(ascii: ";")) {
        fault = fault ?? "invalid semicolon separator in query"
      } else if let escape = PercentCoding.invalidEscape(in: name)
        ?? PercentCoding.invalidEscape(in: value)
      {
        fault = fault ?? "invalid URL escape \"\(escape)\""
      } else {
        let decodedName: [UInt8] = PercentCoding.decode(name, isForm: true)
        pairs.append(
          (String(decoding: decodedName, as: UTF8.self), PercentCoding.decode(value, isForm: true))
        )
      }
    }
  }
}
