import MartletBase
package import MartletMembership
package import MartletTLS

extension ServerConfiguration {
  /// Resolves the member's flags as if it were not managed, and adds the listeners and the TLS of a managed member.
  ///
  /// Peers and plain clients share their sockets with the managed ones. A client port that has TLS cannot be shared,
  /// because etcd's clients do not say which certificate they expect.
  func resolveKeepingOldAccess(
    _ adoption: Adoption
  ) throws(ConfigurationError) -> ResolvedConfiguration {
    var old = self
    old.managed = nil
    var resolved: ResolvedConfiguration = try old.resolve()
    resolved.source.managed = managed
    let listeners: [ServerURL] = try Self.managedListeners(adoption, beside: resolved)
    resolved.oldAccess = .init(
      security: resolved.security,
      peerSecurity: resolved.peerSecurity,
      managedListeners: listeners
    )
    resolved.clientListeners += listeners
    resolved.peerListeners += resolved.peerListeners.filter { !$0.isSecure }.compactMap(\.withTLS)
    let new: ServerConfiguration = withManagedTLS(in: resolved.dataDirectoryPath)
    resolved.security = try new.transportSecurity(listeners, metrics: [])
    resolved.peerSecurity = try new.peerSecurity(resolved.peerListeners)
    return resolved
  }

  private static func managedListeners(
    _ adoption: Adoption,
    beside old: ResolvedConfiguration
  ) throws(ConfigurationError) -> [ServerURL] {
    guard let urls = try? ServerURL.list(adoption.clientListeners), let own = urls.first else {
      throw .invalid("cannot listen on \(adoption.clientListeners).")
    }
    let sharing: [ServerURL] = old.clientListeners.filter { $0.port == own.port }
    let others: [ServerURL] = old.clientHTTPListeners + old.metricsListeners + old.peerListeners
    if let taken = (sharing.filter(\.isSecure) + others).first(where: { $0.port == own.port }) {
      throw .invalid(
        "clients with managed certificates cannot share the port of \(taken). Choose a free one: "
          + "`martlet adopt --data-dir \(ShellText.value(old.dataDirectoryPath, or: "DIRECTORY")) --client-port PORT`."
      )
    }
    // A plain listener must not spread to further interfaces.
    return sharing.isEmpty ? urls : sharing.compactMap(\.withTLS)
  }

  /// With the TLS flags that `SavedSettings` derives.
  private func withManagedTLS(in directory: String) -> ServerConfiguration {
    let files = ManagedFiles(dataDirectory: directory)
    var new = self
    new.clientTLS.certificateFile = files.server.certificate
    new.clientTLS.keyFile = files.server.key
    new.clientTLS.trustedCAFile = files.clientAuthority.certificate
    new.clientTLS.requiresClientCertificate = true
    new.clientTLS.revocationFile = ""
    new.clientTLS.allowedClientHostNames = []
    new.peerTLS = PeerTransportSecurity()
    new.peerTLS.certificateFile = files.peer.certificate
    new.peerTLS.keyFile = files.peer.key
    new.peerTLS.trustedCAFile = files.peerAuthority.certificate
    new.peerTLS.requiresClientCertificate = true
    new.peerTLS.skipsAddressCheck = true
    return new
  }
}

extension ResolvedConfiguration {
  /// The TLS of a member's own flags, while `martlet adopt` keeps it beside the managed one.
  package struct OldAccess: Sendable {
    package let security: TransportSecurityPlan?
    package let peerSecurity: PeerSecurityPlan?
    /// The client listeners to which `security` does not apply.
    package let managedListeners: [ServerURL]
  }
}
