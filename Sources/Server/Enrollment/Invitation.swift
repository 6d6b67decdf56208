/// The right of one machine to join a cluster.
package struct Invitation: Hashable, Sendable {}
