import MartletFiles

/// Repairs environment variables that were loaded from a file with a byte order mark or Windows
/// line ends, by a program that took these for parts of names and values.
enum EnvironmentText {
  /// The variables without byte order marks before the name and line ends
  /// after the value.
  static func cleaned(_ environment: [String: String]) -> [String: String] {
    var cleaned: [String: String] = [:]
    for (name, value) in environment.sorted(by: { $0.key < $1.key }) {
      let name = (try? EditedFile.text(of: Array(name.utf8))) ?? name
      let end = value.lastIndex { !$0.isNewline }
      cleaned[name] = end.map { String(value[...$0]) } ?? ""
    }
    return cleaned
  }

  /// The text between the quotation marks around a value; nil when there are none.
  static func unquoted(_ text: String) -> String? {
    guard text.count > 1, let mark = text.first, mark == text.last, mark == "\"" || mark == "'"
    else {
      return nil
    }
    return String(text.dropFirst().dropLast())
  }
}
