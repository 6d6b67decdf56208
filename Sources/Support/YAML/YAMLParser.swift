import CMartletYaml

/// Why a text is not valid YAML.
package struct YAMLSyntaxError: Error, CustomStringConvertible {
  /// Counted from 1.
  package var line: Int
  package var reason: String
  /// The error of the parser's input, if that is why it stopped.
  package var inputError: (any Error)?

  package var description: String { "line \(line): \(reason)" }
}

/// Reads YAML in UTF-8 piece by piece, with libyaml, so that a large file is never in memory as a whole.
package final class YAMLParser {
  package enum Event {
    case documentStart
    case listStart(anchor: String?)
    case listEnd
    case mappingStart(anchor: String?)
    case mappingEnd
    case scalar(Scalar)
    /// `*name`.
    case alias(String)
  }

  package struct Scalar {
    package let bytes: [UInt8]
    /// Whether it has no quotes, so that it may also be a number, a Boolean or null.
    package let isPlain: Bool
    /// Whether it has the tag `!!binary`, which marks base64.
    package let isBinary: Bool
    let anchor: String?

    var text: String { String(decoding: bytes, as: UTF8.self) }
    package var isNull: Bool { isPlain && ["", "~", "null", "Null", "NULL"].contains(text) }
  }

  /// The line of the last event, counted from 1.
  package private(set) var line = 1

  private let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
  private let input: () throws -> [UInt8]
  private var inputError: (any Error)?
  private var unread: ArraySlice<UInt8> = []
  /// The bytes that libyaml got last, with the offset and the line at which they begin.
  private var last: (bytes: ArraySlice<UInt8>, offset: Int, line: Int) = ([], 0, 1)

  /// `input` returns the next piece of the text, and an empty one at its end.
  package init(input: @escaping () throws -> [UInt8]) {
    self.input = input
    guard yaml_parser_initialize(parser) == 1 else { preconditionFailure("out of memory") }
    yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
    yaml_parser_set_input(
      parser,
      { owner, buffer, size, count in
        guard let owner, let count else { return 0 }
        let parser = Unmanaged<YAMLParser>.fromOpaque(owner).takeUnretainedValue()
        count.pointee = parser.read(UnsafeMutableRawBufferPointer(start: buffer, count: size))
        return parser.inputError == nil ? 1 : 0
      },
      Unmanaged.passUnretained(self).toOpaque()
    )
  }

  deinit {
    yaml_parser_delete(parser)
    parser.deallocate()
  }

  /// The next event; nil at the end.
  package func nextEvent() throws(YAMLSyntaxError) -> Event? {
    func string(_ text: UnsafeMutablePointer<yaml_char_t>?) -> String? {
      text.map { String(cString: $0) }
    }
    while true {
      var event = yaml_event_t()
      guard yaml_parser_parse(parser, &event) == 1 else { throw syntaxError }
      defer { yaml_event_delete(&event) }
      line = Int(event.start_mark.line) + 1
      switch event.type {
      case YAML_STREAM_END_EVENT, YAML_NO_EVENT: return nil
      case YAML_DOCUMENT_START_EVENT: return .documentStart
      case YAML_SEQUENCE_START_EVENT:
        return .listStart(anchor: string(event.data.sequence_start.anchor))
      case YAML_SEQUENCE_END_EVENT: return .listEnd
      case YAML_MAPPING_START_EVENT:
        return .mappingStart(anchor: string(event.data.mapping_start.anchor))
      case YAML_MAPPING_END_EVENT: return .mappingEnd
      case YAML_ALIAS_EVENT: return .alias(string(event.data.alias.anchor) ?? "")
      case YAML_SCALAR_EVENT:
        let scalar = event.data.scalar
        return .scalar(
          Scalar(
            bytes: Array(UnsafeBufferPointer(start: scalar.value, count: scalar.length)),
            isPlain: scalar.style == YAML_PLAIN_SCALAR_STYLE,
            isBinary: string(scalar.tag) == "tag:yaml.org,2002:binary",
            anchor: string(scalar.anchor)
          )
        )
      default: break
      }
    }
  }

  /// Copies the next bytes of the input. Returns their number, 0 at the end.
  private func read(_ buffer: UnsafeMutableRawBufferPointer) -> Int {
    do {
      if unread.isEmpty { unread = try input()[...] }
    } catch {
      inputError = error
    }
    let end = last.offset + last.bytes.count
    last = (unread.prefix(buffer.count), end, line(atOffset: end))
    buffer.copyBytes(from: last.bytes)
    unread = unread.dropFirst(last.bytes.count)
    return last.bytes.count
  }

  private func line(atOffset offset: Int) -> Int {
    last.line + last.bytes.prefix(max(0, offset - last.offset)).count { $0 == UInt8(ascii: "\n") }
  }

  private var syntaxError: YAMLSyntaxError {
    // For an invalid character libyaml reports only the offset, which is within the bytes that it got last.
    let hasLine = parser.pointee.error != YAML_READER_ERROR
    return YAMLSyntaxError(
      line: hasLine
        ? Int(parser.pointee.problem_mark.line) + 1 : line(atOffset: parser.pointee.problem_offset),
      reason: parser.pointee.problem.map { String(cString: $0) } ?? "invalid YAML",
      inputError: inputError
    )
  }
}
