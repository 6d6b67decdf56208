import MartletBase

/// The keys that begin with a prefix. The proxy's clients see only these, without the prefix. When the
/// prefix is empty, clients see all keys.
struct ProxyNamespace: Sendable {
  let prefix: [UInt8]
  /// The first key after the namespace, or `[0]`, which means no end, when there is none.
  let end: [UInt8]

  init(_ prefix: [UInt8]) {
    self.prefix = prefix
    end = RangeEnd.ofPrefix(prefix)
  }

  var isEmpty: Bool { prefix.isEmpty }

  /// Translates a client's key for the servers. An empty key stays empty, so that the server refuses
  /// it.
  func addPrefix(_ key: [UInt8]) -> [UInt8] {
    key.isEmpty ? key : prefix + key
  }

  /// Translates the end of a client's range for the servers. `[0]`, which means no end, becomes the end
  /// of the namespace.
  func addPrefix(rangeEnd: [UInt8]) -> [UInt8] {
    if rangeEnd.isEmpty { return [] }
    return rangeEnd == [0] ? end : prefix + rangeEnd
  }

  /// Translates a server's key for the clients.
  func removePrefix(_ key: [UInt8]) -> [UInt8] {
    contains(key) ? Array(key.dropFirst(prefix.count)) : key
  }

  func contains(_ key: [UInt8]) -> Bool { key.starts(with: prefix) }
}
