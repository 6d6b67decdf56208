/// A part of a YAML text.
package struct YAMLNode {
  package enum Content {
    case scalar(YAMLParser.Scalar)
    case list([YAMLNode])
    /// In the order of the text. Keys may be repeated.
    case mapping([(key: YAMLNode, value: YAMLNode)])
  }

  package var content: Content
  /// Where it begins, counted from 1.
  package var line: Int

  /// The text of a scalar.
  package var text: String? {
    if case .scalar(let scalar) = content { scalar.text } else { nil }
  }

  /// The text of a scalar without quotes.
  package var plainText: String? {
    if case .scalar(let scalar) = content, scalar.isPlain { scalar.text } else { nil }
  }

  package var list: [YAMLNode]? {
    if case .list(let items) = content { items } else { nil }
  }

  package var mapping: [(key: YAMLNode, value: YAMLNode)]? {
    if case .mapping(let pairs) = content { pairs } else { nil }
  }

  package var isNull: Bool {
    if case .scalar(let scalar) = content { scalar.isNull } else { false }
  }
}
