#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The fields of a JSON value, without their contents.
enum JSONShape: Decodable {
  case object([String: JSONShape])
  case array([JSONShape])
  case null
  case other

  /// Nil if the bytes are not JSON.
  init?(_ bytes: [UInt8]) {
    guard let shape = try? JSONDecoder().decode(JSONShape.self, from: Data(bytes)) else {
      return nil
    }
    self = shape
  }

  init(from decoder: any Decoder) throws {
    let value: any SingleValueDecodingContainer = try decoder.singleValueContainer()
    if value.decodeNil() {
      self = .null
    } else if let fields = try? value.decode([String: JSONShape].self) {
      self = .object(fields)
    } else if let items = try? value.decode([JSONShape].self) {
      self = .array(items)
    } else {
      self = .other
    }
  }

  /// The path of a field that has a value here, and that `other` lacks.
  func field(missingFrom other: JSONShape) -> String? {
    switch (self, other) {
    case (.object(let fields), .object(let others)):
      for (name, shape) in fields.sorted(by: { $0.key < $1.key }) {
        if case .null = shape { continue }
        guard let counterpart = others[name] else { return name }
        if let inner = shape.field(missingFrom: counterpart) { return "\(name).\(inner)" }
      }
      return nil
    case (.array(let items), .array(let others)):
      // A set may come back in another order.
      for (index, item) in items.enumerated() where index < others.count {
        guard let lost = item.field(missingFrom: others[index]) else { continue }
        if others.allSatisfy({ item.field(missingFrom: $0) != nil }) { return lost }
      }
      return nil
    default:
      return nil
    }
  }
}
