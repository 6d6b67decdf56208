/// Writes text for commands that people paste into sh, bash, zsh or fish. Whatever the text contains, the shell takes it
/// as one argument and expands nothing.
package enum ShellText {
  /// Whether the text needs no quotes.
  package static func isPlain(_ text: String) -> Bool {
    !text.isEmpty && text.utf8.allSatisfy(isPlain)
  }

  /// Whether the text can be shown on one line, without controlling the terminal or hiding a part of the command.
  package static func isPrintable(_ text: String) -> Bool {
    text.unicodeScalars.allSatisfy { scalar in
      switch scalar.properties.generalCategory {
      case .control, .format, .lineSeparator, .paragraphSeparator, .privateUse, .unassigned: false
      case .spaceSeparator: scalar == " "
      default: true
      }
    }
  }

  /// The value of a flag; `placeholder` if it is empty or not printable.
  package static func value(_ text: String, or placeholder: String) -> String {
    guard !text.isEmpty, isPrintable(text) else { return placeholder }
    return isPlain(text) ? text : singleQuoted(text)
  }

  /// A positional argument; also `placeholder` if a program would take it for a flag.
  package static func argument(_ text: String, or placeholder: String) -> String {
    text.utf8.first == UInt8(ascii: "-") ? placeholder : value(text, or: placeholder)
  }

  /// `NAME="value"`, for a POSIX shell or systemd's `EnvironmentFile`. Scripts for etcdctl expect the double quotes, so
  /// they are used wherever they protect the text.
  package static func assignment(_ name: String, _ text: String) -> String {
    guard isPrintable(text) else { return "\(name)=VALUE" }
    let isExpanded: Bool = text.utf8.contains { #"$`"\!"#.utf8.contains($0) }
    return isExpanded ? "\(name)=\(singleQuoted(text))" : "\(name)=\"\(text)\""
  }

  private static func isPlain(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "a"..."z", "A"..."Z", "0"..."9", "-", "_", ".", "/", ":", "@", "+", ",": true
    default: false
    }
  }

  /// Works on scalars, because a quote and a combining mark are one `Character`. Backslashes are written outside the
  /// quotes, because only fish takes them for escapes inside.
  private static func singleQuoted(_ text: String) -> String {
    var result: String = "'"
    for scalar in text.unicodeScalars {
      result += scalar == "'" || scalar == "\\" ? "'\\\(scalar)'" : String(scalar)
    }
    return result + "'"
  }
}
