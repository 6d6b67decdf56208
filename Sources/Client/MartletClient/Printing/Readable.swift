import MartletBase

/// Describes values with their bytes as quoted text, and without the names of modules or absent fields.
enum Readable {
  private static let bytesMax: Int = 256

  static func text(_ value: Any) -> String {
    let mirror = Mirror(reflecting: value)
    if mirror.displayStyle == .optional {
      return mirror.children.first.map { text($0.value) } ?? "nil"
    }
    // Any empty array can be cast to bytes.
    if type(of: value) == [UInt8].self, let bytes = value as? [UInt8] { return quoted(bytes) }
    if mirror.displayStyle == .collection { return "[\(list(mirror))]" }
    if let string = value as? String { return string.debugDescription }
    if value is any CustomStringConvertible || mirror.children.isEmpty { return "\(value)" }
    return fields(of: value)
  }

  /// The fields of a struct or a tuple, or the case of an enumeration with its values.
  static func fields(of value: Any) -> String {
    let mirror = Mirror(reflecting: value)
    switch mirror.displayStyle {
    case .enum: return mirror.children.map { "\($0.label ?? "")(\(text($0.value)))" }.joined()
    case .tuple: return list(mirror)
    default: return "\(mirror.subjectType)(\(list(mirror)))"
    }
  }

  private static func list(_ mirror: Mirror) -> String {
    mirror.children.compactMap { label, value -> String? in
      let content: String = text(value)
      guard let label, !label.hasPrefix(".") else { return content }
      return content == "nil" ? nil : "\(label): \(content)"
    }.joined(separator: ", ")
  }

  /// As text if it is valid UTF-8, and otherwise in hexadecimal. A long value is shortened.
  private static func quoted(_ bytes: [UInt8]) -> String {
    let shown: ArraySlice<UInt8> = bytes.prefix(bytesMax)
    let rest: String = shown.count < bytes.count ? "... (\(bytes.count) bytes)" : ""
    guard String(validating: bytes, as: UTF8.self) == nil else {
      return String(decoding: shown, as: UTF8.self).debugDescription + rest
    }
    return "0x" + Hex.encode(shown) + rest
  }
}
