import MartletMembership
import MartletRPCServer
import Synchronization

/// This member's peer URLs, which it sends with every stream and call; see `PeerDirectory`. Thread-safe.
final class PeerAnnouncement: Sendable {
  private let text = Mutex("")

  /// The maximum length of the header's value. URLs beyond it are omitted.
  private static let bytesMax = 2048

  func set(_ urls: [ServerURL]) {
    var joined = ""
    // A URL contains no spaces, and gRPC metadata must be ASCII.
    for url in urls.map(\.description)
    where url.allSatisfy(\.isASCII) && joined.utf8.count + url.utf8.count < Self.bytesMax {
      joined += joined.isEmpty ? url : " " + url
    }
    text.withLock { [joined] in $0 = joined }
  }

  /// For a call's `CallOptions`.
  var fields: [(name: String, value: String)] {
    let value = text.withLock { $0 }
    return value.isEmpty ? [] : [("martlet-peer-urls", value)]
  }

  /// The valid URLs that a caller has announced.
  static func urls(of call: ServerCall) -> [ServerURL] {
    guard let value = call.header(named: "martlet-peer-urls"), value.utf8.count <= bytesMax else {
      return []
    }
    return value.split(separator: " ").compactMap { try? ServerURL(String($0)) }
  }
}
