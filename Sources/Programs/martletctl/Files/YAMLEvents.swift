import CMartletYaml
import MartletBase

/// Reads YAML part by part, with libyaml.
final class YAMLEvents: TextEventReader {
  private let parser: UnsafeMutablePointer<yaml_parser_t>
  private let source: Source
  private(set) var line = 1

  /// What libyaml reads from.
  private final class Source {
    let file: TextFile
    var piece: ArraySlice<UInt8> = []
    var failure: (any Error)?

    init(_ file: TextFile) {
      self.file = file
    }

    /// Copies the next bytes of the file. Returns their number, 0 at the end.
    func read(_ buffer: UnsafeMutableRawBufferPointer) -> Int {
      do {
        if piece.isEmpty { piece = try file.next()[...] }
      } catch {
        failure = error
        return 0
      }
      let part = piece.prefix(buffer.count)
      buffer.copyBytes(from: part)
      piece = piece.dropFirst(part.count)
      return part.count
    }
  }

  private static let binaryTag = "tag:yaml.org,2002:binary"

  init(_ file: TextFile) {
    parser = .allocate(capacity: 1)
    source = Source(file)
    guard yaml_parser_initialize(parser) == 1 else { preconditionFailure("out of memory") }
    // `TextFile` gives UTF-8 whatever the file is in.
    yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
    yaml_parser_set_input(
      parser,
      { source, buffer, size, count in
        guard let source, let buffer, let count else { return 0 }
        let reader = Unmanaged<Source>.fromOpaque(source).takeUnretainedValue()
        count.pointee = reader.read(UnsafeMutableRawBufferPointer(start: buffer, count: size))
        return reader.failure == nil ? 1 : 0
      },
      Unmanaged.passUnretained(source).toOpaque()
    )
  }

  deinit {
    yaml_parser_delete(parser)
    parser.deallocate()
  }

  func next() throws -> TextEvent? {
    while true {
      var event = yaml_event_t()
      guard yaml_parser_parse(parser, &event) == 1 else { throw defect() }
      defer { yaml_event_delete(&event) }
      line = Int(event.start_mark.line) + 1
      switch event.type {
      case YAML_STREAM_END_EVENT, YAML_NO_EVENT: return nil
      case YAML_SEQUENCE_START_EVENT: return .listStart
      case YAML_SEQUENCE_END_EVENT: return .listEnd
      case YAML_MAPPING_START_EVENT: return .mapStart
      case YAML_MAPPING_END_EVENT: return .mapEnd
      case YAML_SCALAR_EVENT: return try scalar(event.data.scalar)
      case YAML_ALIAS_EVENT:
        throw TextDefect(reason: "references to other places (*name) are not supported", line: line)
      default: break
      }
    }
  }

  private func scalar(
    _ scalar: yaml_event_t.__Unnamed_union_data.__Unnamed_struct_scalar
  ) throws -> TextEvent {
    let content = Array(UnsafeBufferPointer(start: scalar.value, count: scalar.length))
    if let tag = scalar.tag, String(cString: tag) == Self.binaryTag {
      guard let bytes = Base64.decode(content.filter { $0 != 0x20 }) else {
        throw TextDefect(reason: "this is not base64", line: line)
      }
      return .scalar(bytes)
    }
    let isPlain = scalar.style == YAML_PLAIN_SCALAR_STYLE
    let isNull = ["", "~", "null", "Null", "NULL"].contains(
      String(decoding: content, as: UTF8.self)
    )
    return isPlain && isNull ? .null : .scalar(content)
  }

  private func defect() -> any Error {
    if let failure = source.failure { return failure }
    let reason = parser.pointee.problem.map { String(cString: $0) } ?? "this is not YAML"
    return TextDefect(reason: reason, line: Int(parser.pointee.problem_mark.line) + 1)
  }
}
