import MartletBase
import MartletFlags
import MartletYAML

/// Reads the nodes of a YAML file strictly. It continues after a problem, so that all are reported at once.
///
/// No problem repeats a value, which may be a misplaced password.
struct NodeReader {
  var problems = FileProblems()

  mutating func report(_ message: String, at node: YAMLNode) {
    problems.add(message, line: node.line)
  }

  /// The entries of a mapping from names. An empty node has none.
  mutating func entries(of node: YAMLNode, _ what: String) -> [(name: Name, YAMLFile.Pair)] {
    guard let pairs = node.mapping else {
      if !node.isNull { report("\(what) must be a mapping, with lines like `name: ...`", at: node) }
      return []
    }
    var lines: [Name: Int] = [:]
    return pairs.compactMap { pair in
      guard let name = bytes(of: pair.key, "a name").map(Name.init(bytes:)) else { return nil }
      if let line = lines.updateValue(pair.key.line, forKey: name) {
        report("\(name) is already defined in line \(line)", at: pair.key)
      }
      return (name, pair)
    }
  }

  /// The fields of a mapping, with those that `<<` merges into it. An empty node has none.
  mutating func fields(of node: YAMLNode, _ what: String, known: [String]) -> [String: YAMLNode] {
    guard !entries(of: node, what).isEmpty else { return [:] }
    for (key, value) in node.mapping ?? []
    where key.plainText == "<<" && (value.list ?? [value]).contains(where: { $0.mapping == nil }) {
      report("<< must be followed by a mapping, such as *name", at: key)
    }
    var fields: [String: YAMLNode] = [:]
    for entry in YAMLFile.entries(node.mapping ?? []) {
      if known.contains(entry.key) {
        fields[entry.key] = entry.value
      } else {
        problems.add(Self.unknown(field: entry.key, of: what, known), line: entry.line)
      }
    }
    return fields
  }

  private static func unknown(field: String, of what: String, _ known: [String]) -> String {
    if field == "password" {
      return "a password must not be in this file; use password-file or password-env"
    }
    if let colon = field.firstIndex(of: ":") {
      return "the colon after \(Name(String(field[..<colon]))) must be followed by a space"
    }
    let advice: String =
      NearestName.find(field.lowercased(), among: known).map { "Did you mean \($0)?" }
      ?? "The fields are \(known.joined(separator: ", "))."
    return "\(what) has no field \(Name(field)). \(advice)"
  }

  /// The items of a list. An absent or empty node has none.
  mutating func items(of node: YAMLNode?, _ what: String) -> [YAMLNode] {
    guard let node, !node.isNull else { return [] }
    if node.list == nil {
      report("\(what) must be a list, as in [a, b] or with lines like `- ...`", at: node)
    }
    return node.list ?? []
  }

  /// The content of a scalar. Whatever looks like a number or a Boolean stays text.
  mutating func bytes(of node: YAMLNode, _ what: String) -> [UInt8]? {
    guard case .scalar(let scalar) = node.content else {
      return refuse("\(what) must be a single value; put it in quotes if it is text", at: node)
    }
    guard !scalar.isNull else { return refuse("\(what) has no value", at: node) }
    if scalar.isBinary {
      return Base64.decode(scalar.bytes.filter { !" \n".utf8.contains($0) })
        ?? refuse("\(what) is invalid base64", at: node)
    }
    // Within quotes, such a character is meant.
    if let objection = node.plainText.flatMap({ TypographicMark.objection(anywhereIn: $0) }) {
      return refuse("\(objection). If it is intended, put the text in quotes", at: node)
    }
    return scalar.bytes
  }

  /// The content of a scalar that must be UTF-8, and not empty.
  mutating func text(of node: YAMLNode, _ what: String) -> String? {
    guard let bytes = bytes(of: node, what) else { return nil }
    guard !bytes.isEmpty else { return refuse("\(what) is empty", at: node) }
    return String(validating: bytes, as: UTF8.self) ?? refuse("\(what) is not UTF-8", at: node)
  }

  /// The only one of `names` that is among the fields.
  mutating func choice(
    of names: [String],
    in fields: [String: YAMLNode],
    _ what: String,
    at node: YAMLNode
  ) -> (name: String, value: YAMLNode)? {
    let given = names.compactMap { name in fields[name].map { (name, $0) } }
    guard given.count != 1 else { return given[0] }
    return refuse("\(what) needs exactly one of \(names.joined(separator: ", "))", at: node)
  }

  mutating func refuse<Value>(_ message: String, at node: YAMLNode) -> Value? {
    report(message, at: node)
    return nil
  }
}

extension YAMLFile {
  typealias Pair = (key: YAMLNode, value: YAMLNode)
}
