import MartletConfiguration
import MartletMembership
import MartletRPC
import MartletStartup

/// Chooses the client ports of an embedded member in advance, because a member publishes its URLs before it listens.
struct ReservedPorts {
  private var sockets: [BoundSocket] = []

  /// Replaces the default advertised URL by the listeners' URLs, and port 0 in both by a free port.
  init(advertisingIn configuration: inout ServerConfiguration) throws(ConfigurationError) {
    guard configuration.advertiseClientURLs == ServerConfiguration().advertiseClientURLs,
      configuration.managed == nil
    else { return }
    var listening: [String] = []
    var advertised: [String] = []
    for url in try configuration.resolve().clientListeners {
      var text = url.description
      if !url.isUnixSocket, url.port == 0 {
        // The listener reports why its address cannot be bound.
        guard let socket = BoundSocket(at: url), socket.failure == 0 else { return }
        sockets.append(socket)
        text = "\(text.dropLast())\(socket.port)"
      }
      listening.append(text)
      advertised.append(
        text.replacing("//0.0.0.0:", with: "//127.0.0.1:").replacing("//[::]:", with: "//[::1]:")
      )
    }
    configuration.listenClientURLs = listening
    configuration.advertiseClientURLs = advertised
  }
}

extension ResolvedConfiguration {
  /// This configuration with port 0 replaced by the ports that the system has chosen, so that a restart binds them again.
  func pinningPorts(to bound: ClientListeners.Bound) -> ResolvedConfiguration {
    var copy = self
    Self.pin(&copy.clientListeners, to: bound.client)
    Self.pin(&copy.clientHTTPListeners, to: bound.http)
    Self.pin(&copy.metricsListeners, to: bound.metrics)
    Self.pin(&copy.peerListeners, to: bound.peers)
    return copy
  }

  /// `addresses` has one element for each socket; URLs with the same address share a socket.
  private static func pin(_ urls: inout [ServerURL], to addresses: [String]) {
    let owners = urls.indices.filter { index in
      !urls[..<index].contains { $0.sharesAddress(with: urls[index]) }
    }
    for (index, address) in zip(owners, addresses) {
      let url = urls[index]
      guard !url.isUnixSocket, url.port == 0, let text = address.split(separator: ":").last,
        let port = Int(text)
      else { continue }
      let pinned = "\(url.scheme.rawValue)://\(RPCAddress.host(url.host, port: port))"
      urls[index] = (try? ServerURL(pinned)) ?? url
    }
  }
}
