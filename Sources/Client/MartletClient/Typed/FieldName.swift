/// The name of a field in JSON.
struct FieldName: CodingKey, Equatable {
  let stringValue: String
  var intValue: Int? { nil }

  init(_ name: String) { stringValue = name }
  init?(stringValue: String) { self.stringValue = stringValue }
  init?(intValue: Int) { nil }

  /// `http_url_prefix` for `httpURLPrefix`, and `user_ids` for `userIDs`. A name such as `TTL` stays.
  var snakeCased: FieldName {
    guard stringValue.first?.isUppercase == false else { return self }
    let letters: [Character] = Array(stringValue)
    var name: String = ""
    for (index, letter) in letters.enumerated() {
      if letter.isUppercase, index > 0, letters[index - 1] != "_" {
        let following: ArraySlice<Character> = letters[(index + 1)...].prefix(while: \.isLowercase)
        let continuesAcronym: Bool =
          letters[index - 1].isUppercase && (following.isEmpty || following == ["s"])
        if !continuesAcronym { name += "_" }
      }
      name += letter.lowercased()
    }
    return FieldName(name)
  }

  var camelCased: FieldName {
    let words: [Substring] = stringValue.split(separator: "_")
    let rest: [String] = words.dropFirst().map { $0.prefix(1).uppercased() + $0.dropFirst() }
    return FieldName(String(words.first ?? "") + rest.joined())
  }

  /// Whether the names differ only in case and separators.
  func resembles(_ other: some CodingKey) -> Bool {
    Self.letters(stringValue).elementsEqual(Self.letters(other.stringValue))
  }

  private static func letters(_ name: String) -> some Sequence<UInt8> {
    name.utf8.lazy.filter { $0 != UInt8(ascii: "_") && $0 != UInt8(ascii: "-") }
      .map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 + 32 : $0 }
  }
}

extension DecodingError {
  /// The field and the cause, without Swift's dump of the error.
  var explanation: String {
    switch self {
    case .keyNotFound(let key, let context):
      Self.explain(context.debugDescription, at: context.codingPath + [key])
    case .valueNotFound(_, let context):
      Self.explain("it is null; declare it as optional", at: context.codingPath)
    case .typeMismatch(_, let context), .dataCorrupted(let context):
      Self.explain(context.debugDescription, at: context.codingPath)
    @unknown default: "\(self)"
    }
  }

  private static func explain(_ reason: String, at path: [any CodingKey]) -> String {
    let parts: [String] = path.map { $0.intValue.map { "[\($0)]" } ?? ".\($0.stringValue)" }
    return path.isEmpty ? reason : "field \(parts.joined().trimmingPrefix(".")): \(reason)"
  }
}
