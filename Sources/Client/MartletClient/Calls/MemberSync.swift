import Logging

/// Replaces a client's endpoints by the URLs that the members advertise.
///
/// Behind a gateway or a tunnel, those URLs lead nowhere, or to another cluster. The configured endpoints therefore stay
/// until this cluster responds at a URL of every voter, and a URL at which another server responds is never added.
struct MemberSync {
  let caller: CallExecutor

  func run(every interval: Duration) async {
    while (try? await Task.sleep(for: interval)) != nil {
      do throws(ClientError) {
        try await sync()
      } catch {
        if error.code == .closed { return }
        caller.configuration.logger.info(
          "failed to list the members",
          metadata: ["reason": "\(error)"]
        )
      }
    }
  }

  func sync() async throws(ClientError) {
    let scope = CallScope(caller: caller, client: nil, deadline: caller.configuration.deadline)
    let list = try await Cluster(scope: scope).members()
    let policy: EndpointPolicy = caller.endpoints.policy
    let voters: [[String]] = list.members.filter { !$0.isLearner && $0.hasStarted }.map {
      $0.clientURLs.filter(policy.accepts(advertised:))
    }
    var usable = Set(caller.endpoints.current.filter(\.hasResponded).map(\.name))
    var urls = Array(voters.joined())
    await withTaskGroup(of: (String, Bool?).self) { group in
      for url in urls where !usable.contains(url) {
        group.addTask { (url, await isCluster(list.header.clusterID, at: url)) }
      }
      for await (url, isSame) in group {
        if isSame == true { usable.insert(url) }
        if isSame == false { urls.removeAll { $0 == url } }
      }
    }
    guard !Task.isCancelled else { throw .canceled() }
    guard urls.contains(where: usable.contains) else { return }
    let isComplete = voters.allSatisfy { $0.contains(where: usable.contains) }
    try caller.endpoints.replace(isComplete ? urls : urls + caller.endpoints.configured)
  }

  /// Nil if no connection can be made, as to a member that is down.
  private func isCluster(_ id: UInt64, at url: String) async -> Bool? {
    var configuration = caller.configuration
    configuration.endpoints = [url]
    configuration.memberSyncInterval = nil
    guard let client = try? Client(configuration) else { return false }
    var isSame: Bool?
    if (try? await client.connect(to: url, within: configuration.connectTimeout)) != nil {
      let cluster = client.cluster.withDeadline(AuthTokenCache.timeout)
      isSame = (try? await cluster.members(isLinearizable: false).header.clusterID) == id
    }
    await client.close()
    return isSame
  }
}
