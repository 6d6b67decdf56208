import Foundation
import MartletX509
import Testing

/// A certificate authority of a test, with keys of its own.
struct Authority {
  let key: CertificateKey
  let certificate: Certificate

  static let year: TimeInterval = 365 * 86_400

  /// Makes an authority that is signed by itself, or by another one.
  init(_ name: String = "authority", signer: Authority? = nil) throws {
    key = try CertificateKey()
    certificate = try Certificate(
      Certificate.Fields(
        name: name,
        start: Date() - 3600,
        end: Date() + Self.year,
        extensions: [
          .basicConstraints: "critical,CA:TRUE", .keyUsage: "critical,keyCertSign,cRLSign",
        ]
      ),
      of: key,
      signer: signer.map { ($0.certificate, $0.key) }
    )
  }

  var pem: String { get throws { try certificate.pem } }
  var trusted: MartletX509.Certificate {
    get throws {
      let parsed = try MartletX509.Certificate(derEncoded: certificate.der)
      return try #require(parsed)
    }
  }

  /// What a certificate may be shown for.
  enum Usage: String {
    case serverAuth, clientAuth
  }

  /// Issues a certificate for a name, some hosts and a time, with its key.
  func issue(
    _ commonName: String,
    names: [String] = ["localhost"],
    addresses: [[UInt8]] = [[127, 0, 0, 1]],
    start: Date = Date() - 2 * year,
    end: Date = Date() + year,
    usage: [Usage] = [.serverAuth, .clientAuth]
  ) throws -> Issued {
    let own = try CertificateKey()
    let hosts =
      names.map { "DNS:\($0)" }
      + addresses.map { "IP:" + $0.map(String.init).joined(separator: ".") }
    var extensions: [Certificate.Extension: String] = [
      .basicConstraints: "critical,CA:FALSE",
      .extendedKeyUsage: usage.map(\.rawValue).joined(separator: ","),
    ]
    if !hosts.isEmpty { extensions[.alternativeNames] = hosts.joined(separator: ",") }
    let fields = Certificate.Fields(
      name: commonName,
      start: start,
      end: end,
      extensions: extensions
    )
    return Issued(
      certificate: try Certificate(fields, of: own, signer: (certificate, key)),
      key: own
    )
  }
}

/// A certificate and its key.
struct Issued {
  let certificate: Certificate
  let key: CertificateKey
  /// The certificates that are shown after this one, in PEM.
  var above = ""

  /// The certificate and those that are shown after it.
  var pem: String { get throws { try certificate.pem + above } }
  var keyPEM: String { get throws { try key.pem } }
}
