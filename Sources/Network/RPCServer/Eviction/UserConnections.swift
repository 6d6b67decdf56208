/// Counts the connections of the users that certificates name, and keeps the largest holder from taking the last ones. It has no I/O.
///
/// Evicting a leaked client does not help, because it reconnects at once. A client whose connection is closed before the server's
/// first frame backs off instead, and only a certificate tells its user so early.
package struct UserConnections: Sendable {
  /// The largest holder leaves one connection free for so many of its own.
  private static let heldPerFree: Int = 32

  private let countMax: Int
  private var counts: [String: Int] = [:]
  private var total: Int = 0

  package init(countMax: Int) {
    self.countMax = countMax
  }

  /// Counts a new connection, or returns false if it is to be closed.
  package mutating func add(of user: String) -> Bool {
    let held: Int = counts[user] ?? 0
    if held > Self.heldPerFree * (countMax - total), held == counts.values.max() { return false }
    counts[user] = held + 1
    total += 1
    return true
  }

  package mutating func remove(of user: String) {
    let held: Int = counts[user] ?? 0
    counts[user] = held > 1 ? held - 1 : nil
    total -= 1
  }
}
