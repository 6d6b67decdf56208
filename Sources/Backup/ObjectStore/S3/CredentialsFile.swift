import MartletFlags

/// The INI syntax of AWS's shared credentials file, with the forms that any of Amazon's tools accepts.
enum CredentialsFile {
  /// The values of a profile that are not empty, by their names in lower case.
  static func values(of profile: String, in text: String) -> [String: String] {
    var section: String = ""
    var values: [String: String] = [:]
    for line in text.split(whereSeparator: \.isNewline) {
      // Pasting and concatenation leave invisible characters before a line.
      let line: String = TextList.trimmed(line.drop { !$0.isASCII })
      if line.hasPrefix("[") {
        section = TextList.trimmed(line.dropFirst().prefix { $0 != "]" })
      } else if section == profile, let separator = line.firstIndex(where: "=:".contains) {
        let value: String = Self.value(in: TextList.trimmed(line[separator...].dropFirst()))
        values[TextList.trimmed(line[..<separator]).lowercased()] = value.isEmpty ? nil : value
      }
    }
    return values
  }

  /// Without quotation marks around it, and without a comment that follows white space.
  private static func value(in text: String) -> String {
    let comment: String.Index? = text.indices.dropFirst().first {
      "#;".contains(text[$0]) && text[text.index(before: $0)].isWhitespace
    }
    let value: String = TextList.trimmed(text[..<(comment ?? text.endIndex)])
    guard value.count > 1, let mark = value.first, "\"'".contains(mark), value.last == mark else {
      return value
    }
    return String(value.dropFirst().dropLast())
  }
}
