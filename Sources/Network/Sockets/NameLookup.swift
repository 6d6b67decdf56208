import Dispatch
import MartletBase
import NIOCore
import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Resolves host names with the C library. Each name has its own thread, so a slow one delays no other. Callers share a
/// lookup in flight, so one that outlasts a connection attempt serves the next attempt.
enum NameLookup {
  struct Failure: Error, CustomStringConvertible {
    let description: String
  }

  typealias Outcome = Result<[SocketAddress], Failure>

  private static let waiting = Mutex<[String: [@Sendable (Outcome) -> Void]]>([:])

  /// Calls `deliver` on any thread, with at least one address or a failure. An IP address is delivered at once.
  static func resolve(_ host: String, port: Int, deliver: @escaping @Sendable (Outcome) -> Void) {
    // As in Go, the empty host is this machine.
    if let address = try? SocketAddress(ipAddress: host.isEmpty ? "127.0.0.1" : host, port: port) {
      return deliver(.success([address]))
    }
    let key = "\(host):\(port)"
    let isFirst: Bool = waiting.withLock { waiting in
      waiting[key, default: []].append(deliver)
      return waiting[key]?.count == 1
    }
    guard isFirst else { return }
    // A serial queue gets its own thread at once. A concurrent one would block the threads of Swift's tasks.
    DispatchQueue(label: "martlet-names").async {
      let outcome = lookUp(host, port: port)
      for deliver in waiting.withLock({ $0.removeValue(forKey: key) }) ?? [] { deliver(outcome) }
    }
  }

  private static func lookUp(_ host: String, port: Int) -> Outcome {
    var hints = addrinfo()
    hints.ai_socktype = SocketKind.stream
    var list: UnsafeMutablePointer<addrinfo>?
    let code = getaddrinfo(host, String(port), &hints, &list)
    var addresses: [SocketAddress] = []
    if code == 0, let first = list {
      for entry in sequence(first: first, next: { $0.pointee.ai_next }) {
        guard let bytes = UnsafeRawPointer(entry.pointee.ai_addr) else { continue }
        addresses.append(
          entry.pointee.ai_family == AF_INET
            ? SocketAddress(bytes.load(as: sockaddr_in.self), host: host)
            : SocketAddress(bytes.load(as: sockaddr_in6.self), host: host)
        )
      }
      freeaddrinfo(first)
    } else if host.lowercased().split(separator: ".").last == "localhost" {
      // RFC 6761, section 6.3. The system is asked first, because containers use such names for each other.
      addresses = ["127.0.0.1", "::1"].compactMap { try? SocketAddress(ipAddress: $0, port: port) }
    }
    return addresses.isEmpty
      ? .failure(Failure(description: String(cString: gai_strerror(code)))) : .success(addresses)
  }
}
