import MartletBase
package import MartletTLS

/// The TLS of the peer port and of connections to others' peer ports.
package struct PeerTLS: Sendable {
  /// The certificate of the peer port, and the requirements for its clients' certificates.
  package let server: ServerTLS
  /// The certificate for connections to other members, and the requirements for theirs.
  package let client: ReloadingClientTLS

  package init(server: ServerTLS, client: ReloadingClientTLS) {
    self.server = server
    self.client = client
  }

  /// Checks the files for changes regularly, until the task is cancelled.
  package func watchFiles() async {
    await concurrently(client.watchFiles, and: server.watchFiles)
  }
}
