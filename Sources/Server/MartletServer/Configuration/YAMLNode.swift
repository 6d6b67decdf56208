/// A part of a YAML text.
struct YAMLNode {
  enum Content {
    /// `isPlain` says that it has no quotes, so that it may also be a number, a bool or null.
    case scalar(String, isPlain: Bool)
    case list([YAMLNode])
    /// In the order of the text. Keys may be repeated.
    case mapping([(key: YAMLNode, value: YAMLNode)])
  }

  var content: Content
  /// Where it begins, counted from 1.
  var line: Int

  /// The text of a scalar.
  var text: String? {
    if case .scalar(let text, _) = content { text } else { nil }
  }

  /// The text of a scalar without quotes.
  var plainText: String? {
    if case .scalar(let text, isPlain: true) = content { text } else { nil }
  }

  var list: [YAMLNode]? {
    if case .list(let items) = content { items } else { nil }
  }

  var mapping: [(key: YAMLNode, value: YAMLNode)]? {
    if case .mapping(let pairs) = content { pairs } else { nil }
  }

  var isNull: Bool { plainText.map { ["", "~", "null", "Null", "NULL"].contains($0) } ?? false }
}
