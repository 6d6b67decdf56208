/// The value of a proxy's key below the resolver prefix, in the format of etcd's naming package:
/// `{"Op":0,"Addr":"host:port","Metadata":"{\"name\":\"host\"}"}`.
struct Registration: Hashable {
  let address: String
  let name: String

  init(address: String, name: String) {
    self.address = address
    self.name = name
  }

  var text: String {
    let metadata = #"{"name":\#(JSONString.quoted(name))}"#
    return
      #"{"Op":0,"Addr":\#(JSONString.quoted(address)),"Metadata":\#(JSONString.quoted(metadata))}"#
  }

  /// Reads a value that a proxy of Martlet or etcd wrote. The metadata may be a JSON text, as above, or
  /// an object. Returns nil when there is no address.
  init?(reading bytes: [UInt8]) {
    guard let address = JSONString.value(of: "Addr", in: bytes) else { return nil }
    self.address = address
    let metadata = JSONString.value(of: "Metadata", in: bytes).map { Array($0.utf8) } ?? bytes
    name = JSONString.value(of: "name", in: metadata) ?? ""
  }
}

/// A minimal JSON encoder and decoder for registrations.
enum JSONString {
  static func quoted(_ text: String) -> String {
    var result = "\""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\"": result += "\\\""
      case "\\": result += "\\\\"
      case "\u{0}"..<" ":
        let hex = String(scalar.value, radix: 16)
        result += "\\u" + String(repeating: "0", count: 4 - hex.count) + hex
      default: result.unicodeScalars.append(scalar)
      }
    }
    return result + "\""
  }

  /// The value of the first member with this name, if it is a string. Returns nil when there is none.
  static func value(of name: String, in bytes: [UInt8]) -> String? {
    var index = 0
    var lastText: String?
    /// Whether a colon has followed `lastText`, so that the next string is its value.
    var isValue = false
    while index < bytes.count {
      switch bytes[index] {
      case UInt8(ascii: "\""):
        guard let text = text(in: bytes, from: &index) else { return nil }
        if isValue, lastText == name { return text }
        lastText = isValue ? nil : text
        isValue = false
      case UInt8(ascii: ":"):
        isValue = true
        index += 1
      case UInt8(ascii: ","), UInt8(ascii: "{"), UInt8(ascii: "}"):
        isValue = false
        lastText = nil
        index += 1
      default: index += 1
      }
    }
    return nil
  }

  /// Reads the string whose opening quote is at `index`, and moves `index` to the first byte after it.
  private static func text(in bytes: [UInt8], from index: inout Int) -> String? {
    var result: [UInt8] = []
    index += 1
    while index < bytes.count {
      let byte = bytes[index]
      index += 1
      if byte == UInt8(ascii: "\"") { return String(decoding: result, as: UTF8.self) }
      guard byte == UInt8(ascii: "\\") else {
        result.append(byte)
        continue
      }
      guard index < bytes.count else { return nil }
      let escape = bytes[index]
      index += 1
      switch escape {
      case UInt8(ascii: "n"): result.append(10)
      case UInt8(ascii: "t"): result.append(9)
      case UInt8(ascii: "r"): result.append(13)
      case UInt8(ascii: "b"): result.append(8)
      case UInt8(ascii: "f"): result.append(12)
      case UInt8(ascii: "u"):
        let digits = bytes[index..<min(index + 4, bytes.count)]
        guard digits.count == 4,
          let value = UInt32(String(decoding: digits, as: UTF8.self), radix: 16)
        else { return nil }
        index += 4
        let scalar = Unicode.Scalar(value) ?? "\u{FFFD}"
        result += Array(String(Character(scalar)).utf8)
      default: result.append(escape)
      }
    }
    return nil
  }
}
