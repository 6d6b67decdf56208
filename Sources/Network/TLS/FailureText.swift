import MartletBase
import NIOSSL

/// Describes the TLS library's errors in plain words, without its source locations.
enum FailureText {
  /// Describes a failure of a client's connection, or a local one. It is for logs, so it includes
  /// the library's name for the error.
  static func text(_ error: any Error) -> String {
    let words = words(error)
    guard !words.isEmpty else { return "\(error)" }
    return words.map { word in meanings[word].map { "\($0) (\(word))" } ?? word }
      .joined(separator: ", ")
  }

  /// Describes a failure of a connection to a server, and the remedy. `isCertificateShown` is
  /// whether the client has a certificate to present.
  static func fault(
    ofServer error: any Error,
    isCertificateShown: Bool,
    _ names: ClientTLSNames
  ) -> ConnectionFault {
    let own =
      isCertificateShown
      ? serverMeanings : serverMeanings.merging(withoutCertificate(names)) { $1 }
    var meanings = meanings.merging(own) { $1 }
    if !names.canOmitTLS { meanings.merge(meaningsWithoutChoice) { $1 } }
    let words = words(error)
    let known = words.compactMap { meanings[$0] }
    let kind: ConnectionFault.Kind = words.compactMap { kinds[$0] }.first ?? .tls
    let unknown: String = words.isEmpty ? "\(error)" : words.joined(separator: ", ")
    let reason: String =
      known.isEmpty
      ? "TLS negotiation with the server failed: \(unknown)" : known.joined(separator: ", ")
    let origin: String? = kind == .tls ? nil : names.origin.map { " (TLS was chosen by \($0))" }
    return ConnectionFault(kind, reason + (origin ?? ""))
  }

  /// The library's error names, the root cause first.
  private static func words(_ error: any Error) -> [String] {
    switch error {
    case NIOSSLError.handshakeFailed(let inner): words(inner)
    case NIOSSLError.uncleanShutdown: [closed]
    case BoringSSLError.sslError(let stack), BoringSSLError.unknownError(let stack):
      stack.map { $0 == .eofDuringHandshake ? closed : text($0) }
    default: []
    }
  }

  private static let closed = "connection closed"
  private static let kinds: [String: ConnectionFault.Kind] = [
    closed: .closed, "wrong version number": .notTLS,
  ]

  /// Explanations of the most common errors, for both clients and servers.
  private static let meanings = [
    "tlsv1 alert unknown ca":
      "the remote side does not trust the CA that signed our certificate",
    "sslv3 alert bad certificate": refused,
    "sslv3 alert certificate unknown": refused,
    "sslv3 alert unsupported certificate": refused, "tlsv1 alert decrypt error": refused,
    "sslv3 alert certificate expired": "the remote side reports that our certificate has expired",
    "sslv3 alert certificate revoked": "the remote side reports that our certificate is revoked",
    "sslv3 alert illegal parameter":
      "the remote side rejected our handshake, as it does if the keyUsage of our certificate lacks digitalSignature; its log may give the reason",
    "http request": "plain HTTP request on a TLS port; use https://",
    "wrong version number": "the remote side does not use TLS",
    "peer did not return a certificate": "the client presented no certificate, but one is required",
    "key usage bit incorrect":
      "the certificate's key may not sign a handshake; its keyUsage must include digitalSignature",
  ]
  /// The text begins with etcd's log message.
  private static let refused =
    "remote error: tls: bad certificate: the remote side rejected our certificate; its log may give the reason"

  private static let serverMeanings = [
    "wrong version number":
      "the server does not use TLS on this port; use http:// or another port",
    closed:
      "the server closed the connection during the TLS handshake; if it does not use TLS on this port, "
      + "use http://",
  ]

  private static let meaningsWithoutChoice = [
    "wrong version number": "another program, which does not use TLS, listens on this port",
    closed: "the server closed the connection during the TLS handshake",
  ]

  /// The text for a server's rejection of a client that presented no certificate.
  private static func withoutCertificate(_ names: ClientTLSNames) -> [String: String] {
    let wanted = "the server requires a client certificate; set \(names.certificate)"
    return [
      "tlsv1 alert certificate required": wanted, "tlsv1 certificate required": wanted,
      "sslv3 alert bad certificate": wanted,
      "sslv3 alert handshake failure":
        "the server requires a client certificate, or there is no common TLS version or cipher suite",
    ]
  }

  /// Whether the peer merely disconnected, or was only a probe of the port.
  static func isDeparture(_ error: any Error) -> Bool {
    switch error {
    case NIOSSLError.handshakeFailed(.sslError(let stack)): stack == [.eofDuringHandshake]
    case NIOSSLError.handshakeFailed, NIOSSLError.uncleanShutdown: false
    default: !(error is NIOSSLError)
    }
  }

  /// `... OPENSSL_internal:WRONG_VERSION_NUMBER at ...` as `wrong version number`.
  private static func text(_ error: BoringSSLInternalError) -> String {
    let full = error.description
    let parts = full.split(separator: ":", omittingEmptySubsequences: false)
    guard let index = parts.firstIndex(of: "OPENSSL_internal"), index + 1 < parts.count else {
      return full
    }
    let word = parts[index + 1].prefix { $0 != " " }
    return word.lowercased().split(separator: "_").joined(separator: " ")
  }
}

extension TLSError {
  /// Why the library rejects a certificate and a key that were read successfully.
  static func unusable(
    _ certificateFile: String,
    _ keyFile: String,
    _ error: any Error
  ) -> TLSError {
    switch error {
    case NIOSSLError.failedToLoadPrivateKey:
      .mismatch(certificateFile: certificateFile, keyFile: keyFile)
    case NIOSSLError.failedToLoadCertificate:
      .badCertificate(
        file: certificateFile,
        reason: "its key may not sign a handshake (its keyUsage must include "
          + "digitalSignature), or its type is not supported"
      )
    default: .failed(FailureText.text(error))
    }
  }
}
