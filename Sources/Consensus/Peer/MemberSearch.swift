import Logging
package import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
import MartletRPC
import MartletTLS

/// What runs at the peer URLs of some members, as far as a process without their cluster's certificates can tell.
package struct MemberSearch: Sendable {
  package private(set) var states: [Martletpb.ClusterStateResponse] = []
  /// The members at whose URLs a server takes part in a TLS handshake.
  package private(set) var locked: Set<MemberID> = []

  private static let timeout: Duration = .seconds(3)

  /// Skips `ownURLs`, at which no member of theirs can run.
  package init(for members: [Member], except ownURLs: [String]) async {
    typealias Outcome = (MemberID, Result<Martletpb.ClusterStateResponse, RPCError>)
    let logger = Logger(label: "martlet") { _ in SwiftLogNoOpLogHandler() }
    let tls: ReloadingClientTLS? = try? ReloadingClientTLS(ClientTLSSettings(), logger: logger)
    let outcomes: [Outcome] = await withTaskGroup(of: Outcome.self) { group in
      for member in members {
        let texts: [String] = member.peerURLs.filter { !ownURLs.contains($0) }
        for url in texts.compactMap({ try? ServerURL($0) }) {
          group.addTask { (member.id, await Self.ask(url, tls)) }
        }
      }
      return await group.reduce(into: []) { $0.append($1) }
    }
    for (id, outcome) in outcomes {
      switch outcome {
      case .success(let state): states.append(state)
      case .failure(let error): if error.fault.kind.isOfTLS { locked.insert(id) }
      }
    }
  }

  private static func ask(
    _ url: ServerURL,
    _ tls: ReloadingClientTLS?
  ) async -> Result<Martletpb.ClusterStateResponse, RPCError> {
    do {
      return .success(try await PeerTransport.clusterState(at: url, tls: tls, timeout: timeout))
    } catch {
      return .failure(error)
    }
  }
}
