import Glibc
import MartletProto

/// Adds the types of a `google.protobuf.FileDescriptorSet` to a schema. Its limits bound the work and the memory, and
/// all names are checked to be identifiers, so that they can be printed.
struct DescriptorSetReader {
  private(set) var schema = ProtoSchema.kubernetes
  private let source: String
  private var definitionCount = 0

  private static let bytesMax = 64 << 20
  /// Of files, messages, fields, enums and their values together. Kubernetes has fewer than 10,000.
  private static let definitionsMax = 200_000
  private static let nameBytesMax = 512
  private static let depthMax = 32
  private static let packagesPerNameMax = 256

  /// `source` names the bytes in errors.
  init(_ bytes: [UInt8], source: String) throws {
    self.source = source
    guard bytes.count <= Self.bytesMax else { throw invalid("it is larger than 64 MiB") }
    try bytes.withUnsafeBytes { bytes in
      for field in try fields(bytes) where field.number == 1 { try file(field) }
    }
    guard !schema.packages.isEmpty else { throw invalid("it defines no messages") }
  }

  /// Reads a file, but not much beyond the size limit.
  static func content(of path: String) throws(InputError) -> [UInt8] {
    guard let file = fopen(path, "re") else { throw InputError(.argument, failed: "open \(path)") }
    defer { fclose(file) }
    var bytes: [UInt8] = []
    var piece = [UInt8](repeating: 0, count: 64 << 10)
    while bytes.count <= bytesMax, feof(file) == 0 {
      let count = fread(&piece, 1, piece.count, file)
      guard ferror(file) == 0 else { throw InputError(.inputOutput, failed: "read \(path)") }
      bytes += piece[..<count]
    }
    return bytes
  }

  private mutating func file(_ definition: WireScanner.Field) throws {
    let parts = try parts(of: definition)
    let hasPackage = parts.content(2)?.isEmpty == false
    let package = hasPackage ? try name(parts.content(2), in: "") : ""
    for part in parts {
      if part.number == 5 { try enumeration(part, in: package) }
      guard part.number == 4 else { continue }
      let name = try message(part, in: package, depth: 1)
      if schema.packages[name, default: []].count < Self.packagesPerNameMax {
        schema.packages[name, default: []].append(package)
      }
    }
  }

  /// Returns the message's own name.
  private mutating func message(
    _ definition: WireScanner.Field,
    in scope: String,
    depth: Int
  ) throws -> String {
    guard depth <= Self.depthMax else { throw invalid("its messages are nested too deeply") }
    let parts = try parts(of: definition)
    let fullName = try name(parts.content(1), in: scope)
    var type = ProtoSchema.MessageType()
    for part in parts {
      switch part.number {
      case 2: try field(part, of: &type)
      case 3: _ = try message(part, in: fullName, depth: depth + 1)
      case 4: try enumeration(part, in: fullName)
      case 7: type.isMapEntry = part.content.flatMap { WireFields($0).varint(7) } == 1
      default: break
      }
    }
    schema.messages[fullName] = type
    return try name(parts.content(1))
  }

  private mutating func field(
    _ definition: WireScanner.Field,
    of message: inout ProtoSchema.MessageType
  ) throws {
    let parts = try parts(of: definition)
    guard let number = parts.varint(3).flatMap({ Int(exactly: $0) }),
      let type = parts.varint(5).flatMap({ ProtoSchema.FieldType(rawValue: $0) })
    else { throw invalid("a field has no valid number or type") }
    let labelRepeated: UInt64 = 3
    message.fields[number] = ProtoSchema.Field(
      name: try name(parts.content(1)),
      type: type,
      typeName: type == .message || type == .enumeration ? try name(parts.content(6)) : "",
      isRepeated: parts.varint(4) == labelRepeated
    )
  }

  private mutating func enumeration(_ definition: WireScanner.Field, in scope: String) throws {
    let parts = try parts(of: definition)
    var names: [Int32: String] = [:]
    for part in parts where part.number == 2 {
      let value = try self.parts(of: part)
      names[Int32(truncatingIfNeeded: value.varint(2) ?? 0)] = try name(value.content(1))
    }
    schema.enums[try name(parts.content(1), in: scope)] = names
  }

  private mutating func parts(of definition: WireScanner.Field) throws -> WireFields {
    definitionCount += 1
    guard definitionCount <= Self.definitionsMax else {
      throw invalid("it has more than \(Self.definitionsMax) definitions")
    }
    return try fields(definition.content)
  }

  private func fields(_ bytes: UnsafeRawBufferPointer?) throws -> WireFields {
    guard let bytes, WireFields.isMessage(bytes) else {
      throw invalid("create one with protoc --include_imports --descriptor_set_out")
    }
    return WireFields(bytes)
  }

  /// The name, or with a scope the full name.
  private func name(_ bytes: UnsafeRawBufferPointer?, in scope: String? = nil) throws -> String {
    guard let bytes, !bytes.isEmpty, bytes.count + (scope?.utf8.count ?? 0) <= Self.nameBytesMax,
      bytes.allSatisfy(ScalarText.isNameByte)
    else { throw invalid("a name is missing, too long or not an identifier") }
    return (scope.map { $0 + "." } ?? "") + String(decoding: bytes, as: UTF8.self)
  }

  private func invalid(_ reason: String) -> InputError {
    InputError(.content, "\(source) is not a usable descriptor set: \(reason)")
  }
}
