/// How long a pod that has been told to stop keeps trying. Only the API can tell it whether its member must leave the
/// cluster first, and voters that exit without leaving may cost the others their quorum.
package struct Termination: Sendable {
  /// As the API last had it.
  var gracePeriod: Duration = SetView.defaultGracePeriod
  private var since: Duration?
  /// Since when all failures have been permanent ones.
  private var refusedSince: Duration?

  /// The part of the grace period that is kept for stopping the member.
  private static let reserve: Duration = .seconds(10)
  /// An API server that is starting may refuse requests for a moment.
  private static let refusalPatience: Duration = .seconds(3)

  package mutating func begin(at now: Duration) { since = since ?? now }

  /// Notes a failure, and returns whether the pod stops retrying.
  package mutating func givesUp(isFailureTemporary: Bool, now: Duration) -> Bool {
    guard let since else { return false }
    refusedSince = isFailureTemporary ? nil : refusedSince ?? now
    return now - since >= max(gracePeriod - Self.reserve, gracePeriod / 2)
      || now - (refusedSince ?? now) >= Self.refusalPatience
  }
}
