/// The state of a member that had etcd's flags, and that `martlet adopt` converts or has converted to a managed one.
package struct Adoption: Hashable, Sendable {
  /// `martlet adopt` writes `prepared` and `finishing`, and the next start that succeeds writes the stage after it.
  package enum Stage: String, Sendable {
    /// The directory has authorities, which the member has not yet compared with those in the log.
    case prepared = "prepared"
    /// The member serves by its flags, and by managed certificates too.
    case started = "started"
    /// The member ends the old access at its next start.
    case finishing = "finishing"
    case finished = "finished"

    /// Whether the member's URLs and TLS flags still apply.
    package var keepsOldAccess: Bool { self == .prepared || self == .started }

    var afterStart: Stage { keepsOldAccess ? .started : .finished }
  }

  package var stage: Stage
  /// The ID of the token with which the member has obtained the authorities; nil if it has generated them.
  package var tokenID: UInt64?
  /// The URLs for clients with managed certificates. They are not advertised while the old access remains, because old
  /// clients that follow the member list could not use them.
  package var clientURLs: [String]
  /// The comma-separated URLs to listen on for those clients, unless they share the port of the old ones.
  var clientListeners: String
}

extension ManagedSettings {
  /// Whether the member also serves by the URLs and TLS flags that it had before `martlet adopt`.
  package var keepsOldAccess: Bool { adoption?.stage.keepsOldAccess == true }

  /// The endpoints for the holder of a managed certificate, given the client URLs in the member list.
  package func endpoints(among listed: [String]) -> [String] {
    guard let adoption else { return listed }
    return keepsOldAccess ? adoption.clientURLs : listed.filter { $0.hasPrefix("https://") }
  }
}
