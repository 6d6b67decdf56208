import MartletRPC

/// The parameters of a request's query, in order.
struct HTTPQuery {
  private let pairs: [(name: String, value: String)]

  init(_ text: String) {
    pairs = text.split(separator: "&").map { pair in
      let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      return (
        PercentCoding.decode(String(parts[0])),
        parts.count > 1 ? PercentCoding.decode(String(parts[1])) : ""
      )
    }
  }

  subscript(name: String) -> String? {
    pairs.first { $0.name == name }?.value
  }

  func has(_ name: String) -> Bool {
    pairs.contains { $0.name == name }
  }

  func all(_ name: String) -> [String] {
    pairs.filter { $0.name == name }.map(\.value)
  }
}
