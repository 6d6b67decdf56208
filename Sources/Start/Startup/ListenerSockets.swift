import Glibc
import MartletConfiguration
import MartletFiles
import MartletMembership

/// The sockets of all of a member's listeners, bound together, so that the kernel finds every conflict. No other process can take
/// their ports while this value lives.
///
/// They do not keep listening, because clients and peers must be refused, and not kept waiting, until the member can serve them.
struct ListenerSockets {
  private(set) var failures: [(url: ServerURL, code: Int32)] = []
  private var sockets: [BoundSocket] = []

  /// Beside the member's running server, free ports stand in for its own. Only a conflict with another process is then missed.
  init(_ configuration: ResolvedConfiguration, isRunning: Bool) {
    var substitutes: [Int: Int] = [:]
    let flags: [[ServerURL]] = [
      configuration.peerListeners, configuration.metricsListeners, configuration.clientListeners,
      configuration.clientHTTPListeners,
    ]
    for urls in flags {
      // The URLs of one flag may share a socket, but those of two flags cannot.
      for (place, url) in urls.enumerated() where !urls[..<place].contains(where: url.sharesAddress)
      {
        guard !url.isUnixSocket else {
          note(Self.failure(ofUnixSocket: url.host), at: url)
          continue
        }
        func bind(_ port: Int) -> BoundSocket? {
          BoundSocket.listening(
            host: url.host,
            port: port,
            leavesIPv6: url.sharesPort(withIPv6In: urls),
            reusesPort: configuration.source.socketReusePort
          )
        }
        let port = Int(url.port)
        if isRunning, substitutes[port] == nil {
          substitutes[port] = port == 0 || bind(port)?.failure == EACCES ? port : bind(0)?.port
        }
        let socket: BoundSocket? = bind(substitutes[port] ?? port)
        note(socket?.reserve() ?? EAFNOSUPPORT, at: url)
        if let socket { sockets.append(socket) }
      }
    }
  }

  private mutating func note(_ code: Int32, at url: ServerURL) {
    if code != 0 { failures.append((url, code)) }
  }

  /// Binding it would replace a file, so this only examines the path.
  private static func failure(ofUnixSocket path: String) -> Int32 {
    guard path.utf8.count < MemoryLayout.size(ofValue: sockaddr_un().sun_path) else {
      return ENAMETOOLONG
    }
    var info = stat()
    if stat(path, &info) == 0, info.st_mode & S_IFMT != S_IFSOCK { return EADDRINUSE }
    return access(Files.parent(of: path) + "/.", W_OK) == 0 ? 0 : errno
  }
}
