/// The hosts for which an authority may issue certificates (RFC 5280, section 4.2.1.10). BoringSSL does not support
/// constraints on IP addresses.
struct NameConstraints {
  private var permitted: [DERElement] = []
  private var excluded: [DERElement] = []

  private static let hostName = DERElement.context(2)
  private static let address = DERElement.context(7)
  private static let directoryName = DERElement.context(4, isConstructed: true)

  /// `lists` are the parts of the extension.
  init(_ lists: [DERElement]) throws(DERElement.Malformed) {
    for list in lists {
      for subtree in try list.parts {
        guard let base = try subtree.parts.first else { throw DERElement.Malformed() }
        if list.tag == DERElement.context(0, isConstructed: true) {
          permitted.append(base)
        } else {
          excluded.append(base)
        }
      }
    }
  }

  /// Whether they also restrict a name of the certificate that is not a host, which `allow` ignores.
  func restrictOtherNames(of fields: CertificateFields) -> Bool {
    (permitted + excluded).contains {
      $0.tag == Self.directoryName || fields.otherNameTags.contains($0.tag)
    }
  }

  func allow(_ hosts: HostNames) -> Bool {
    hosts.names.allSatisfy { name in
      allow(Self.hostName) { domain, isExcluded in Self.lies(name, in: domain, partly: isExcluded) }
    }
      && hosts.addresses.allSatisfy { address in
        allow(Self.address) { network, _ in Self.lies(HostNames.unmapped(address), in: network) }
      }
  }

  private func allow(_ tag: UInt32, matches: ([UInt8], _ isExcluded: Bool) -> Bool) -> Bool {
    let own = permitted.filter { $0.tag == tag }
    return (own.isEmpty || own.contains { matches(Array($0.content), false) })
      && !excluded.contains { $0.tag == tag && matches(Array($0.content), true) }
  }

  /// A domain with a leading dot has only the names below it. With `partly`, one match of a wildcard is enough.
  private static func lies(_ name: String, in domain: [UInt8], partly: Bool) -> Bool {
    let labels = name.lowercased().split(separator: ".")
    let suffix = String(decoding: domain, as: UTF8.self).lowercased().split(separator: ".")
    return labels.count >= suffix.count + (domain.first == UInt8(ascii: ".") ? 1 : 0)
      && labels.suffix(suffix.count).elementsEqual(suffix) { $0 == $1 || (partly && $0 == "*") }
  }

  /// `network` is an address followed by its mask.
  private static func lies(_ address: [UInt8], in network: [UInt8]) -> Bool {
    guard network.count == 2 * address.count else { return false }
    return address.indices.allSatisfy { index in
      let difference: UInt8 = address[index] ^ network[index]
      return difference & network[address.count + index] == 0
    }
  }
}
