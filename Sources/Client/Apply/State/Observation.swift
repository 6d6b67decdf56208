/// The current state of a cluster, with the facts about its server that a plan depends on.
package struct Observation: Sendable {
  package internal(set) var state = ClusterState()
  /// Whether the server has limits and settings, which etcd lacks.
  package internal(set) var isMartlet: Bool = true
  /// The spans that some role has more than once, as etcd allows. `state` has the union of their access.
  var repeatedSpans: Set<KeySpan> = []

  /// Adds a role with its permissions as the server lists them.
  mutating func add(role: Name, _ permissions: [(span: KeySpan, access: Access)]) {
    var merged: ClusterState.Permissions = [:]
    for (span, access) in permissions {
      if merged[span] != nil { repeatedSpans.insert(span) }
      merged[span, default: []].formUnion(access)
    }
    state.roles[role] = merged
  }
}
