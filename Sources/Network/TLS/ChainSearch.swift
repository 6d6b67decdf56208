/// Finds the chains of signatures between a peer's certificate and the trusted authorities. There are several when an
/// authority has been renewed or cross-signed, and BoringSSL would try only the first.
///
/// The search descends from the authorities, so it spends no time on keys that the peer has made up.
struct ChainSearch {
  /// Each begins with the peer's certificate and ends with a trusted one. All but its first certificate are authorities.
  private(set) var chains: [[ChainCertificate]] = []

  private let leaf: ChainCertificate
  private let intermediates: [ChainCertificate]
  private let anchors: [ChainCertificate]
  /// The limit is Go's.
  private var signatureChecksLeft = 100
  /// A certificate that has signed another one without being an authority.
  private var unauthorized: ChainCertificate?

  init(
    from leaf: ChainCertificate,
    through others: [ChainCertificate],
    to anchors: [ChainCertificate]
  ) {
    self.leaf = leaf
    self.anchors = anchors
    intermediates = others.filter { other in !anchors.contains { $0.bytes == other.bytes } }
    if anchors.contains(where: { $0.bytes == leaf.bytes }) {
      chains = [[leaf]]
      return
    }
    // Shorter chains come first, so that loops of cross-signatures cannot use up the limit before them.
    var level: [[ChainCertificate]] = anchors.map { [$0] }
    while !level.isEmpty { level = level.flatMap { extend($0) } }
  }

  /// Records the chain that the leaf completes, and returns those that an intermediate certificate continues.
  private mutating func extend(_ upper: [ChainCertificate]) -> [[ChainCertificate]] {
    if isIssued(leaf, below: upper) { chains.append([leaf] + upper) }
    var longer: [[ChainCertificate]] = []
    for next in intermediates where !upper.contains(where: { $0.bytes == next.bytes }) {
      if isIssued(next, below: upper) { longer.append([next] + upper) }
    }
    return longer
  }

  private mutating func isIssued(_ child: ChainCertificate, below upper: [ChainCertificate]) -> Bool
  {
    let issuer = upper[0]
    guard signatureChecksLeft > 0, child.names(issuer: issuer) else { return false }
    signatureChecksLeft -= 1
    guard child.isSigned(by: issuer) else { return false }
    if issuer.isAuthority(isTrusted: upper.count == 1) { return true }
    unauthorized = issuer
    return false
  }

  /// Why there is no chain.
  func rejection(_ names: ClientTLSNames) throws(CertificateRejection) -> CertificateRejection {
    if let unauthorized { return .other(try unauthorized.fields, "invalid CA certificate") }
    var (top, rest) = (leaf, intermediates)
    while !top.identifies(issuer: top) {
      if anchors.contains(where: top.identifies) { return .namesake(try top.fields) }
      guard let index = rest.firstIndex(where: top.identifies) else { break }
      top = rest.remove(at: index)
    }
    return .unknownAuthority(try top.fields, names)
  }
}
