/// An address such as `example.com:2379`, `[::1]:2379` or `example.com`, taken apart.
package struct HostAndPort {
  /// An IPv6 address has no brackets here. May be empty.
  package let host: Substring
  /// What follows the colon behind the host; nil when there is no colon.
  package let port: Substring?

  /// Nil when it is unclear which colon the port follows. Neither part is checked otherwise.
  package init?(_ text: Substring) {
    if text.first == "[" {
      guard let end = text.firstIndex(of: "]") else { return nil }
      host = text[..<end].dropFirst()
      let rest = text[end...].dropFirst()
      guard rest.isEmpty || rest.first == ":" else { return nil }
      port = rest.isEmpty ? nil : rest.dropFirst()
    } else if let colon = text.firstIndex(of: ":") {
      host = text[..<colon]
      let rest = text[colon...].dropFirst()
      guard !rest.contains(":") else { return nil }
      port = rest
    } else {
      host = text
      port = nil
    }
  }

  /// The port as a number; nil when there is none or it is not one.
  package var portNumber: UInt16? { port.flatMap { UInt16($0) } }
}
