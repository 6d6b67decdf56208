import Glibc
import MartletMembership
import NIOCore
import NIOPosix

/// Finds out whether a peer's process has ended, after its last stream was closed. The evidence is that every one of its
/// URLs refuses a connection. A reset or a timeout proves nothing, because the network causes those too.
struct PortCheck {
  /// The URLs whose latest attempt was refused; nil while no check is in progress.
  private var refused: Set<ServerURL>?
  private var quickAttempts = 0
  /// A peer that keeps ending its streams is dialed with the usual backoff until this time.
  private var nextQuickSeries = NIODeadline.distantPast

  /// The kernel closes the sockets of a killed process one by one, so the port may accept the first attempts.
  private static let extraAttempts = 4
  private static let quickDelay = TimeAmount.milliseconds(5)
  private static let quickSeriesInterval = TimeAmount.seconds(1)

  /// Starts a check, and forgets earlier refusals. Returns whether to dial at once.
  mutating func begin(urlCount: Int, at now: NIODeadline) -> Bool {
    refused = []
    guard now >= nextQuickSeries else { return false }
    nextQuickSeries = now + Self.quickSeriesInterval
    quickAttempts = urlCount + Self.extraAttempts
    return true
  }

  mutating func end() {
    refused = nil
    quickAttempts = 0
  }

  /// Records a failed attempt. Returns true, and ends the check, when all of `urls` have refused.
  mutating func noteFailure(at url: ServerURL, isRefused: Bool, of urls: [ServerURL]) -> Bool {
    guard var known = refused else { return false }
    if isRefused { known.insert(url) } else { known.remove(url) }
    refused = known
    guard isRefused, known.isSuperset(of: urls) else { return false }
    end()
    return true
  }

  /// The delay before the next attempt; nil when the usual backoff applies.
  mutating func takeDelay() -> TimeAmount? {
    guard quickAttempts > 0 else { return nil }
    quickAttempts -= 1
    return Self.quickDelay
  }

  /// Whether a connection has failed because nothing listens at the address.
  static func isRefusal(_ error: any Error) -> Bool {
    guard let error = error as? NIOConnectionError else {
      // A Unix socket's file is removed when its listener closes.
      return [ECONNREFUSED, ENOENT].contains((error as? IOError)?.errnoCode)
    }
    // A host name may also have addresses of a family that this machine cannot use.
    let codes = error.connectionErrors.map { ($0.error as? IOError)?.errnoCode }
      .filter { ![EAFNOSUPPORT, EADDRNOTAVAIL, ENETUNREACH].contains($0) }
    return !codes.isEmpty && codes.allSatisfy { $0 == ECONNREFUSED }
  }
}
