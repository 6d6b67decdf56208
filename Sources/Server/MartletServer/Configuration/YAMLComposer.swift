import CMartletYaml

/// Puts together what libyaml finds in a text.
struct YAMLComposer: ~Copyable {
  struct Document {
    /// Nil when there is nothing in the text.
    var root: YAMLNode?
    /// The keys that the same key overrules further down in their mapping.
    var overruledKeys: [String] = []
  }

  /// Why a text is not valid YAML.
  struct SyntaxError: Error {
    /// Counted from 1.
    var line: Int
    var reason: String
  }

  /// How deep lists and mappings may nest.
  private static let depthMax = 100

  private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
  /// What `*name` stands for.
  private var anchors: [String: YAMLNode] = [:]
  private var found = Document()

  private init() {
    let isReady = yaml_parser_initialize(parser) == 1
    precondition(isReady, "out of memory")
    yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
  }

  deinit {
    yaml_parser_delete(parser)
    parser.deallocate()
  }

  /// Reads a text that is one document.
  static func compose(_ text: String) throws(SyntaxError) -> Document {
    // libyaml reads it where it is until the composer is gone.
    let bytes = ContiguousArray(text.utf8)
    let result = bytes.withUnsafeBufferPointer { bytes -> Result<Document, SyntaxError> in
      var composer = YAMLComposer()
      yaml_parser_set_input_string(composer.parser, bytes.baseAddress, bytes.count)
      do throws(SyntaxError) {
        try composer.document()
        return .success(composer.found)
      } catch {
        return .failure(error)
      }
    }
    return try result.get()
  }

  private mutating func document() throws(SyntaxError) {
    var start = 1
    while true {
      let event = try next()
      switch event.kind {
      case YAML_STREAM_END_EVENT, YAML_NO_EVENT: return
      case YAML_STREAM_START_EVENT, YAML_DOCUMENT_END_EVENT: continue
      case YAML_DOCUMENT_START_EVENT: start = event.line
      default:
        let root = try node(event, depth: 0)
        // A `---` at the end of the text begins an empty document.
        guard found.root == nil || root.isNull else {
          throw SyntaxError(line: start, reason: "another document begins; merge or remove it")
        }
        found.root = found.root ?? root
      }
    }
  }

  private mutating func node(_ event: Event, depth: Int) throws(SyntaxError) -> YAMLNode {
    guard depth < Self.depthMax else {
      throw SyntaxError(line: event.line, reason: "too many lists and mappings in each other")
    }
    let content: YAMLNode.Content
    switch event.kind {
    case YAML_ALIAS_EVENT:
      guard let node = anchors[event.anchor ?? ""] else {
        throw SyntaxError(line: event.line, reason: "found undefined alias")
      }
      return node
    case YAML_SEQUENCE_START_EVENT:
      var items: [YAMLNode] = []
      while let item = try child(depth) { items.append(item) }
      content = .list(items)
    case YAML_MAPPING_START_EVENT:
      var pairs: [(key: YAMLNode, value: YAMLNode)] = []
      var names: Set<String> = []
      while let key = try child(depth), let value = try child(depth) {
        pairs.append((key, value))
        if let name = key.text, !names.insert(name).inserted { found.overruledKeys.append(name) }
      }
      content = .mapping(pairs)
    default: content = .scalar(event.text, isPlain: event.isPlain)
    }
    let node = YAMLNode(content: content, line: event.line)
    if let anchor = event.anchor { anchors[anchor] = node }
    return node
  }

  /// The next node of a list or mapping; nil at its end.
  private mutating func child(_ depth: Int) throws(SyntaxError) -> YAMLNode? {
    let event = try next()
    let isEnd = event.kind == YAML_SEQUENCE_END_EVENT || event.kind == YAML_MAPPING_END_EVENT
    return isEnd ? nil : try node(event, depth: depth + 1)
  }

  // MARK: libyaml

  private struct Event {
    var kind: yaml_event_type_t
    var line: Int
    var anchor: String?
    var text = ""
    var isPlain = false
  }

  private func next() throws(SyntaxError) -> Event {
    var raw = yaml_event_t()
    guard yaml_parser_parse(parser, &raw) == 1 else { throw syntaxError }
    defer { yaml_event_delete(&raw) }
    var event = Event(kind: raw.type, line: Int(raw.start_mark.line) + 1)
    func string(_ text: UnsafeMutablePointer<yaml_char_t>?) -> String? {
      text.map { String(cString: $0) }
    }
    switch raw.type {
    case YAML_ALIAS_EVENT: event.anchor = string(raw.data.alias.anchor)
    case YAML_SEQUENCE_START_EVENT: event.anchor = string(raw.data.sequence_start.anchor)
    case YAML_MAPPING_START_EVENT: event.anchor = string(raw.data.mapping_start.anchor)
    case YAML_SCALAR_EVENT:
      let scalar = raw.data.scalar
      event.anchor = string(scalar.anchor)
      event.text = String(
        decoding: UnsafeBufferPointer(start: scalar.value, count: scalar.length),
        as: UTF8.self
      )
      event.isPlain = scalar.style == YAML_PLAIN_SCALAR_STYLE
    default: break
    }
    return event
  }

  private var syntaxError: SyntaxError {
    let reason = parser.pointee.problem.map { String(cString: $0) } ?? "it cannot be read"
    // Of characters that are not allowed libyaml gives the offset alone. It reads ahead of the line that it is in.
    guard parser.pointee.error == YAML_READER_ERROR else {
      return SyntaxError(line: Int(parser.pointee.problem_mark.line) + 1, reason: reason)
    }
    let read = UnsafeBufferPointer(
      start: parser.pointee.input.string.start,
      count: parser.pointee.problem_offset
    )
    return SyntaxError(line: read.count { $0 == UInt8(ascii: "\n") } + 1, reason: reason)
  }
}
