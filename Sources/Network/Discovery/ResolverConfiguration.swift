#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The settings for DNS queries that resolv.conf(5) describes.
package struct ResolverConfiguration: Hashable, Sendable {
  /// The name servers, in the order in which they are asked.
  package var servers: [NameServer] = []
  /// Domains that are appended to a name that has few dots or is not found as it is.
  package var searchDomains: [String] = []
  /// A name with fewer dots than this is first looked up with the search domains appended (`ndots`).
  package var dots = 1
  package var timeoutSeconds = 5
  /// How many times the whole list of servers is tried.
  package var attempts = 2

  // The limits of the C library's resolver, except for the size of the file.
  private static let serversMax = 3
  private static let timeoutSecondsMax = 30
  private static let attemptsMax = 5
  private static let dotsMax = 15
  private static let fileBytesMax = 64 << 10

  package init() {}

  /// Reads the text of a resolv.conf file. Unknown and invalid settings are ignored.
  package init(_ text: String) {
    for line in text.split(whereSeparator: \.isNewline) {
      let words = line.split(whereSeparator: { $0 == " " || $0 == "\t" }).map(String.init)
      guard let key = words.first, !key.hasPrefix("#"), !key.hasPrefix(";") else { continue }
      let values = words.dropFirst()
      switch key {
      case "nameserver":
        guard servers.count < Self.serversMax, let host = values.first,
          let server = NameServer(host: host)
        else { continue }
        servers.append(server)
      // `domain` and `search` replace each other: the last one in the file is used.
      case "domain": searchDomains = values.prefix(1).filter { $0 != "." }
      case "search": searchDomains = values.filter { $0 != "." }
      case "options": for option in values { apply(option) }
      default: break
      }
    }
  }

  private mutating func apply(_ option: String) {
    let parts = option.split(separator: ":", maxSplits: 1)
    guard parts.count == 2, let value = Int(parts[1]), value >= 0 else { return }
    switch parts[0] {
    case "timeout": timeoutSeconds = min(max(value, 1), Self.timeoutSecondsMax)
    case "attempts": attempts = min(max(value, 1), Self.attemptsMax)
    case "ndots": dots = min(value, Self.dotsMax)
    default: break
    }
  }

  /// The settings in /etc/resolv.conf. When it names no server, the one at 127.0.0.1 is used.
  package static func system() -> ResolverConfiguration {
    var configuration = ResolverConfiguration(String(decoding: file(), as: UTF8.self))
    if configuration.servers.isEmpty, let local = NameServer(host: "127.0.0.1") {
      configuration.servers = [local]
    }
    return configuration
  }

  /// The content of /etc/resolv.conf; empty when it cannot be read.
  private static func file() -> [UInt8] {
    let file = open("/etc/resolv.conf", O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return [] }
    defer { close(file) }
    var bytes = [UInt8](repeating: 0, count: fileBytesMax)
    let count = read(file, &bytes, bytes.count)
    return Array(bytes.prefix(max(count, 0)))
  }

  /// The full names to look up for `name`, in the order in which they are tried.
  package func candidates(_ name: String) -> [String] {
    guard !name.hasSuffix(".") else { return [name] }
    let below = searchDomains.map { "\(name).\($0)" }
    return name.count(where: { $0 == "." }) >= dots ? [name] + below : below + [name]
  }
}
