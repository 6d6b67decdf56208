/// The text of a user's PEM file, in which single blocks are changed. All other blocks, and the text between them, stay.
package struct PEMDocument {
  /// Each is one block, or one line outside the blocks.
  private var parts: [String] = []

  package init(_ text: String) {
    var lines: [Substring] = text.split(omittingEmptySubsequences: false) { $0.isNewline }
    if lines.last?.isEmpty == true { lines.removeLast() }
    var isInBlock = false
    for line in lines {
      let begins: Bool = line.contains("-----BEGIN ")
      if begins || !isInBlock { parts.append("") }
      parts[parts.count - 1] += "\(line)\n"
      isInBlock = (begins || isInBlock) && !line.contains("-----END ")
    }
  }

  package var text: String { parts.joined() }

  /// The certificates that can be parsed.
  package var certificates: [CertificateSummary] { parts.compactMap(Self.certificate) }

  /// The certificate that the file's owner presents, without the keys and other certificates beside it.
  package var leaf: (summary: CertificateSummary, text: String)? {
    guard let summary = try? CertificateSummary(certificate: text) else { return nil }
    return parts.first { Self.certificate($0) == summary }.map { (summary, $0) }
  }

  /// Adds those of `authorities` that are missing, and removes the certificates whose common names are in `retired`.
  package mutating func trust(_ authorities: String, retired: [String]) {
    parts.removeAll { Self.certificate($0).map { retired.contains($0.commonName) } == true }
    let known: [CertificateSummary] = certificates
    parts += PEMDocument(authorities).parts.filter {
      Self.certificate($0).map(known.contains) == false
    }
  }

  package mutating func replaceCertificate(_ old: CertificateSummary?, with new: String) {
    replaceFirst(with: new) { old != nil && Self.certificate($0) == old }
  }

  /// Replaces the first private key, which is the one in use.
  package mutating func replaceKey(with new: String) {
    replaceFirst(with: new) { (try? CertificateFiles.keyBlock(in: Array($0.utf8))) != nil }
  }

  private mutating func replaceFirst(with new: String, where matches: (String) -> Bool) {
    let range: Range<Int> = parts.firstIndex(where: matches).map { $0..<$0 + 1 } ?? 0..<0
    parts.replaceSubrange(range, with: PEMDocument(new).parts)
  }

  private static func certificate(_ part: String) -> CertificateSummary? {
    try? CertificateSummary(certificate: part)
  }
}
