/// Case folding for searches in bytes that need not be valid UTF-8.
enum CaseFolding {
  /// Replaces each letter outside ASCII by its lowercase form. All offsets stay the same, so the few letters whose
  /// two forms differ in length are not folded.
  static func nonASCII(_ bytes: [UInt8]) -> [UInt8] {
    var result = bytes
    var place = 0
    while place < bytes.count {
      // The leading ones of the first byte are the length of a UTF-8 sequence.
      let end = place + (~bytes[place]).leadingZeroBitCount
      guard end > place + 1, end <= bytes.count,
        let letter = String(validating: bytes[place..<end], as: UTF8.self)
      else {
        place += 1
        continue
      }
      // By way of uppercase, so that both forms of the Greek sigma become one.
      let folded = letter.uppercased().lowercased()
      if folded.unicodeScalars.count == 1, folded.utf8.count == end - place {
        result.replaceSubrange(place..<end, with: folded.utf8)
      }
      place = end
    }
    return result
  }
}
