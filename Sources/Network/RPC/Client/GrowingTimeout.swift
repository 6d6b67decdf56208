package import NIOCore

/// The timeout of an operation that is repeated until it succeeds. With a fixed one, a peer that always needs a little
/// longer would never be reached, and each attempt would add to its load.
package struct GrowingTimeout: Sendable {
  /// The longest timeout, as a multiple of the first.
  package static let factorMax: Int64 = 8

  private let initial: TimeAmount
  private var factor: Int64 = 1

  package init(_ initial: TimeAmount) {
    self.initial = min(initial, .nanoseconds(.max / Self.factorMax))
  }

  package var current: TimeAmount { initial * factor }

  package mutating func noteExpiry() { factor = min(factor * 2, Self.factorMax) }

  /// Notes a failure of `ClientLoopConnection.connect`. Only a server that has accepted the connection gets more time.
  package mutating func note(_ error: any Error) {
    if error as? ConnectionFailure == .silent { noteExpiry() }
  }

  package mutating func reset() { factor = 1 }
}
