import MartletBase
import MartletKeyTools
import MartletProto
import MartletTerminal
import MartletYAML

extension ClusterFile {
  /// Checks everything that does not depend on the cluster.
  package init(parsing text: String) throws(FileProblems) {
    var reader = NodeReader()
    self.init()
    do throws(YAMLSyntaxError) {
      if let root = try YAMLFile.compose(text).root, !root.isNull, root.mapping?.isEmpty != true {
        self = reader.file(root)
      } else {
        reader.problems.add("the file is empty", line: 1)
      }
    } catch {
      let cause: SyntaxCause? = SyntaxCause(ofErrorIn: error.line, text)
      reader.problems.add(
        error.reason + (cause.map { "; \($0.advice)" } ?? ""),
        line: cause?.line ?? error.line
      )
    }
    try reader.problems.throwIfAny()
  }
}

// The sections of a file.
extension NodeReader {
  private typealias Located = ClusterFile.Located

  fileprivate mutating func file(_ root: YAMLNode) -> ClusterFile {
    let sections = fields(of: root, "the file", known: ["roles", "users", "limits", "settings"])
    // With `--prune`, a truncated file would remove everything of its last section.
    for (name, node) in sections where node.isNull {
      let none: String = name == "limits" ? "[]" : "{}"
      report("\(name) has no value; write `\(name): \(none)` if there are none", at: node)
    }
    var file = ClusterFile()
    if let node = sections["roles"] { file.roles = named(node, "roles") { $0.role($1) } }
    if let node = sections["users"] { file.users = named(node, "users") { $0.user($1) } }
    if let node = sections["limits"] { file.limits = limits(node) }
    if let node = sections["settings"] { file.settings = settings(node) }
    return file
  }

  private mutating func named<Value>(
    _ node: YAMLNode,
    _ what: String,
    _ read: (inout NodeReader, YAMLNode) -> Value
  ) -> [Name: Value] {
    var values: [Name: Value] = [:]
    for (name, pair) in entries(of: node, what) {
      guard pair.key.plainText != "<<" else {
        report("<< can merge fields, but not \(what)", at: pair.key)
        continue
      }
      if text(of: pair.key, "a name") != nil { values[name] = read(&self, pair.value) }
    }
    return values
  }

  private mutating func role(_ node: YAMLNode) -> [KeySpan: Located<Access>] {
    let list: YAMLNode? = fields(of: node, "a role", known: ["permissions"])["permissions"]
    var permissions: [KeySpan: Located<Access>] = [:]
    for item in items(of: list, "permissions") {
      let known: [String] = ["prefix", "key", "from", "to", "access"]
      let fields: [String: YAMLNode] = fields(of: item, "a permission", known: known)
      let span: KeySpan? = span(fields, at: item)
      guard let access = access(fields["access"], at: item), let span else { continue }
      if let earlier = permissions.updateValue(.init(value: access, line: item.line), forKey: span)
      {
        report("the role already has a permission for these keys in line \(earlier.line)", at: item)
      }
    }
    return permissions
  }

  private mutating func span(_ fields: [String: YAMLNode], at item: YAMLNode) -> KeySpan? {
    guard let start = choice(of: ["prefix", "key", "from"], in: fields, "a permission", at: item),
      let key = bytes(of: start.value, start.name)
    else { return nil }
    guard let last = fields["to"] else {
      return start.name == "prefix"
        ? .prefix(key) : KeySpan(key: key, end: start.name == "key" ? [] : RangeEnd.none)
    }
    guard start.name == "from" else { return refuse("`to` requires `from`", at: last) }
    guard let end = bytes(of: last, "to") else { return nil }
    return end.isEmpty ? refuse("`to` is empty", at: last) : KeySpan(key: key, end: end)
  }

  private mutating func access(_ node: YAMLNode?, at item: YAMLNode) -> Access? {
    let word: String? = node?.text?.lowercased()
    let problem: String = node == nil ? "a permission needs `access`:" : "access must be"
    return Access.kinds.first { $0.description == word }
      ?? refuse("\(problem) read, write or readwrite", at: node ?? item)
  }

  private mutating func user(_ node: YAMLNode) -> ClusterFile.User {
    let sources: [String] = ["password-file", "password-env"]
    let fields: [String: YAMLNode] = fields(of: node, "a user", known: ["roles"] + sources)
    var user = ClusterFile.User()
    for item in items(of: fields["roles"], "roles") {
      if let role = text(of: item, "a role") { user.roles[Name(role)] = item.line }
    }
    guard sources.contains(where: { fields[$0] != nil }),
      let source = choice(of: sources, in: fields, "a user with a password", at: node),
      let text = text(of: source.value, source.name)
    else { return user }
    user.password = Located(
      value: source.name == "password-file" ? .file(text) : .variable(text),
      line: source.value.line
    )
    return user
  }

  private mutating func limits(_ node: YAMLNode) -> [LimitSubject: Located<LimitValues>] {
    let kinds: [String] = LimitSubject.Kind.allCases.map(\.rawValue)
    let known: [String] = kinds + LimitResource.allCases.map(\.rawValue)
    var limits: [LimitSubject: Located<LimitValues>] = [:]
    for item in items(of: node, "limits") {
      let fields: [String: YAMLNode] = fields(of: item, "a limit", known: known)
      guard let owner = choice(of: kinds, in: fields, "a limit", at: item),
        let kind = LimitSubject.Kind(rawValue: owner.name),
        let name = bytes(of: owner.value, owner.name)
      else { continue }
      if name.count > LimitSubject.nameBytesMax {
        report("the \(owner.name) is longer than \(LimitSubject.nameBytesMax) bytes", at: item)
      }
      let subject = LimitSubject(kind: kind, name: Name(bytes: name))
      let limit = Located(value: values(fields, of: kind), line: item.line)
      if let earlier = limits.updateValue(limit, forKey: subject) {
        report("\(subject) already has a limit in line \(earlier.line)", at: item)
      }
    }
    return limits
  }

  private mutating func values(
    _ fields: [String: YAMLNode],
    of kind: LimitSubject.Kind
  ) -> LimitValues {
    var values: LimitValues = [:]
    for resource in LimitResource.allCases {
      let name: String = resource.rawValue
      guard let node = fields[name], let text = text(of: node, name) else { continue }
      let number: String = YAMLFile.integer(text).filter { $0 != "_" }
      let value: Int64? = resource.isSize ? ByteCount.parse(number) : Int64(number)
      // In some countries, 1.000 is a thousand.
      let isAmbiguous: Bool = Double(text) != nil && text.dropLast(3).hasSuffix(".")
      if !kind.resources.contains(resource) {
        let possible: String = kind.resources.map(\.rawValue).joined(separator: ", ")
        report("a \(kind.rawValue) has no limit of \(name), only of \(possible)", at: node)
      } else if let value, (0...resource.valueMax).contains(value), !isAmbiguous {
        values[resource] = value
      } else if resource.isPerSecond, text.hasSuffix("/s") {
        report("\(name) is always per second; omit the /s", at: node)
      } else {
        let form: String = resource.isSize ? "a size such as 1.5GiB" : "a number such as 1000"
        let bound: String = resource.valueMax < .max ? " up to \(resource.valueMax)," : ""
        report("\(name) must be \(form),\(bound) or 0 for unlimited", at: node)
      }
    }
    return values
  }

  private mutating func settings(_ node: YAMLNode) -> [String: Located<String>] {
    var settings: [String: Located<String>] = [:]
    for (name, pair) in entries(of: node, "settings") {
      guard let text = text(of: pair.value, "\(name)") else { continue }
      let isBool: Bool = name == Name("require-encryption")
      settings[name.text] = Located(value: isBool ? YAMLFile.bool(text) : text, line: pair.key.line)
    }
    return settings
  }
}
