import Glibc
import MartletBase

/// Keeps text from a server or a file from controlling the terminal on which it is shown.
package enum ControlCharacters {
  /// Whether standard output is a terminal.
  private static let isShown = isatty(STDOUT_FILENO) == 1

  /// Replaces control characters by escapes such as `\x1b`. Line ends, tabs and zero bytes stay, and so does invalid UTF-8.
  package static func escaped(_ bytes: [UInt8]) -> [UInt8] {
    var result: [UInt8] = []
    result.reserveCapacity(bytes.count)
    var index = 0
    while index < bytes.count {
      let byte = bytes[index]
      let next = index + 1 < bytes.count ? bytes[index + 1] : 0
      switch (byte, next) {
      case (0, _), (0x09, _), (0x0a, _), (0x0d, 0x0a):
        result.append(byte)
      case (0x01...0x1f, _), (0x7f, _):
        result += "\\x\(Hex.encode(byte))".utf8
      case (0xc2, 0x80...0x9f):
        result += "\\u00\(Hex.encode(next))".utf8
        index += 1
      default:
        result.append(byte)
      }
      index += 1
    }
    return result
  }

  package static func escaped(_ text: String) -> String {
    String(decoding: escaped(Array(text.utf8)), as: UTF8.self)
  }

  /// Keys and values for standard output: escaped on a terminal, and unchanged for a program or a file.
  package static func escapedOnTerminal(_ bytes: [UInt8]) -> [UInt8] {
    isShown ? escaped(bytes) : bytes
  }
}
