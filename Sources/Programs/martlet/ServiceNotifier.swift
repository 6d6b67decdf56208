import Glibc

/// Reports the state of the process to systemd (sd_notify) by a datagram to the socket in
/// `NOTIFY_SOCKET`. Does nothing without that variable, as outside of a unit with `Type=notify`.
///
/// A message that cannot be sent is dropped. If it was `READY=1`, systemd stops the unit after its own
/// start timeout.
struct ServiceNotifier: Sendable {
  /// A state that is reported to the service manager.
  enum State: String {
    /// The process serves clients.
    case ready = "READY=1"
    /// The process has begun to stop.
    case stopping = "STOPPING=1"
  }

  static let variable = "NOTIFY_SOCKET"

  /// The path of the socket, or `@` and a name in the abstract namespace; nil when no notifications are
  /// wanted.
  private let name: String?

  init(environment: [String: String]) {
    let name = environment[Self.variable] ?? ""
    let isAddress = (name.hasPrefix("/") || name.hasPrefix("@")) && name.utf8.count > 1
    self.name = isAddress ? name : nil
  }

  func tell(_ state: State) {
    guard let name, var address = Self.address(name) else { return }
    let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    let pathOffset = MemoryLayout<sockaddr_un>.offset(of: \.sun_path) ?? 0
    let length = socklen_t(pathOffset + name.utf8.count)
    let message = Array(state.rawValue.utf8)
    withUnsafePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
        _ = sendto(
          descriptor,
          message,
          message.count,
          Int32(MSG_NOSIGNAL),
          generic,
          length
        )
      }
    }
  }

  /// Returns nil when the name is too long for a socket address.
  private static func address(_ name: String) -> sockaddr_un? {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    var bytes = Array(name.utf8)
    // The address of a name in the abstract namespace begins with a zero byte.
    if bytes[0] == UInt8(ascii: "@") { bytes[0] = 0 }
    let isHeld = withUnsafeMutableBytes(of: &address.sun_path) { path in
      guard bytes.count < path.count else { return false }
      path.copyBytes(from: bytes)
      return true
    }
    return isHeld ? address : nil
  }
}
