import MartletMembership
import Synchronization

/// The URLs of one peer, shared by its streams and calls. They change without disturbing open connections.
/// Thread-safe.
final class PeerRoutes: Sendable {
  private let state = Mutex<(urls: [ServerURL], preferred: ServerURL?)>(([], nil))

  var urls: [ServerURL] { state.withLock { $0.urls } }

  /// The peer's URLs, beginning with the one at which the peer last responded.
  var preferredFirst: [ServerURL] {
    let (urls, preferred) = state.withLock { $0 }
    guard let first = urls.firstIndex(where: { $0 == preferred }) else { return urls }
    return Array(urls[first...] + urls[..<first])
  }

  func set(_ urls: [ServerURL]) { state.withLock { $0.urls = urls } }

  func prefer(_ url: ServerURL) { state.withLock { $0.preferred = url } }
}
