import MartletBase

/// The content of a JSON string without its escapes. Unpaired surrogates and bytes that are not
/// UTF-8 become the replacement character.
package func unescaped(_ text: UnsafeRawBufferPointer) -> String {
  guard text.contains(UInt8(ascii: "\\")) else { return String(decoding: text, as: UTF8.self) }
  return String(decoding: unescapedBytes(text).bytes, as: UTF8.self)
}

/// The content of a JSON string without its escapes, and without a check of UTF-8. `isIntact` is false when an unpaired
/// surrogate was replaced.
func unescapedBytes(_ text: UnsafeRawBufferPointer) -> (bytes: [UInt8], isIntact: Bool) {
  guard text.contains(UInt8(ascii: "\\")) else { return (Array(text), true) }
  var isIntact = true
  var result: [UInt8] = []
  result.reserveCapacity(text.count)
  var index = 0
  while index < text.count {
    guard text[index] == UInt8(ascii: "\\") else {
      result.append(text[index])
      index += 1
      continue
    }
    let kind = text[index + 1]
    index += 2
    switch kind {
    case UInt8(ascii: "n"): result.append(0x0A)
    case UInt8(ascii: "t"): result.append(0x09)
    case UInt8(ascii: "r"): result.append(0x0D)
    case UInt8(ascii: "b"): result.append(0x08)
    case UInt8(ascii: "f"): result.append(0x0C)
    case UInt8(ascii: "u"):
      let (scalar, length) = escapedScalar(text, at: index)
      index += length
      isIntact = isIntact && scalar != nil
      result.append(contentsOf: (scalar ?? "\u{FFFD}").utf8)
    default: result.append(kind)
    }
  }
  return (result, isIntact)
}

/// The scalar of the `\u` escape whose four digits begin at `index`, and how many bytes it takes
/// from there: ten when a second escape follows that completes a surrogate pair. The digits were
/// checked by `JSONScanner`. The scalar is nil for an unpaired surrogate.
private func escapedScalar(_ text: UnsafeRawBufferPointer, at index: Int) -> (UnicodeScalar?, Int) {
  let first = codeUnit(text, at: index)
  guard first & 0xF800 == 0xD800 else { return (UnicodeScalar(first), 4) }
  guard first < 0xDC00, index + 10 <= text.count, text[index + 4] == UInt8(ascii: "\\"),
    text[index + 5] == UInt8(ascii: "u")
  else { return (nil, 4) }
  let second = codeUnit(text, at: index + 6)
  guard second & 0xFC00 == 0xDC00 else { return (nil, 4) }
  let value = 0x10000 + (first & 0x3FF) << 10 + (second & 0x3FF)
  return (UnicodeScalar(value), 10)
}

private func codeUnit(_ text: UnsafeRawBufferPointer, at index: Int) -> UInt32 {
  (index..<index + 4).reduce(0) { $0 << 4 | UInt32(Hex.value(of: text[$1]) ?? 0) }
}
