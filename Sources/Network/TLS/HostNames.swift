import MartletX509

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The hosts that a certificate is valid for, by its subject alternative names.
package struct HostNames: Hashable, Sendable {
  package var names: [String] = []
  /// Four or sixteen bytes each.
  package var addresses: [[UInt8]] = []

  package init(names: [String] = [], addresses: [[UInt8]] = []) {
    self.names = names
    self.addresses = addresses
  }

  /// The name and the addresses by which a machine reaches itself.
  package static let loopback = ["localhost", "127.0.0.1", "::1"]

  /// Sorts hosts into names and addresses, and removes duplicates.
  package init(hosts: [String]) {
    for host in hosts {
      if let address = Self.address(host) {
        if !addresses.contains(address) { addresses.append(address) }
      } else if !names.contains(Self.withoutRoot(host)) {
        names.append(Self.withoutRoot(host))
      }
    }
  }

  /// Whether the certificate is valid for a host name or an address (IPv6 with or without
  /// brackets), by the rules of Go's clients and etcd: an address matches only an address, names
  /// are case-insensitive, and `*` matches the whole leftmost label.
  package func cover(_ host: String) -> Bool {
    if let address = Self.address(host) {
      return addresses.contains { Self.unmapped($0) == address }
    }
    let wanted = Self.labels(Self.withoutRoot(host))
    guard !wanted.isEmpty else { return false }
    return names.contains { name in
      // A name with a trailing dot matches only itself.
      if name.hasSuffix(".") { return name.lowercased() == host.lowercased() }
      let labels = Self.labels(name)
      guard labels.count == wanted.count else { return false }
      return zip(labels, wanted).enumerated().allSatisfy { index, pair in
        pair.0 == pair.1 || (index == 0 && pair.0 == "*" && labels.count > 1)
      }
    }
  }

  /// `node.example.` as `node.example`.
  static func withoutRoot(_ host: String) -> String {
    host.hasSuffix(".") ? String(host.dropLast()) : host
  }

  /// The lower-case labels of a name; none when one of them is empty.
  private static func labels(_ name: String) -> [String] {
    let labels = name.split(separator: ".", omittingEmptySubsequences: false)
    return labels.contains("") ? [] : labels.map { $0.lowercased() }
  }

  /// The bytes of an IP address in text; nil when it is something else. An IPv4 address in IPv6's
  /// form counts as the IPv4 address.
  package static func address(_ host: String) -> [UInt8]? {
    let text =
      host.hasPrefix("[") && host.hasSuffix("]") ? String(host.dropFirst().dropLast()) : host
    var four = in_addr()
    if inet_pton(AF_INET, text, &four) == 1 { return withUnsafeBytes(of: four) { Array($0) } }
    var six = in6_addr()
    guard inet_pton(AF_INET6, text, &six) == 1 else { return nil }
    return unmapped(withUnsafeBytes(of: six) { Array($0) })
  }

  /// The four bytes of an IPv4 address in IPv6's form. Any other address is returned unchanged.
  static func unmapped(_ bytes: [UInt8]) -> [UInt8] {
    let prefix: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]
    return bytes.count == 16 && bytes.starts(with: prefix) ? Array(bytes[12...]) : bytes
  }

  /// The canonical spelling of an IP address. Any other text is returned unchanged.
  static func canonical(_ text: String) -> String { address(text).map(Self.text) ?? text }

  /// The text of the bytes of an IP address.
  package static func text(ofAddress bytes: [UInt8]) -> String {
    let family = bytes.count == 4 ? AF_INET : AF_INET6
    var buffer = [CChar](repeating: 0, count: 64)
    guard [4, 16].contains(bytes.count),
      inet_ntop(family, bytes, &buffer, socklen_t(buffer.count)) != nil
    else { return "an unknown address" }
    return String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }
}

extension HostNames: CustomStringConvertible {
  /// All of them, as `a.example.com, 10.0.0.1`.
  package var description: String {
    let all = names + addresses.map { Self.text(ofAddress: $0) }
    return all.isEmpty ? "no name" : all.joined(separator: ", ")
  }
}

extension Certificate {
  var hosts: HostNames {
    HostNames(names: alternativeNames.domains, addresses: alternativeNames.addresses)
  }
}

extension AlternativeNames {
  init(_ hosts: HostNames) {
    self.init(domains: hosts.names, addresses: hosts.addresses)
  }
}
