import MartletBase
import MartletBcrypt

/// Makes and checks bcrypt hashes on its own threads. One hash takes tens of milliseconds at the
/// usual cost, too long for an event loop.
///
/// Jobs beyond `waitingMax` are refused, so that a flood of log-ins occupies only a bounded queue
/// and these threads. May be used from any thread.
package final class PasswordHasher: Sendable {
  /// The most jobs that wait or run.
  static let waitingMax = 256

  let cost: Int
  private let pool: HashingPool
  /// A cost and a salt that are used in place of an unknown user's hash, so that checking the password
  /// takes as long as for a known user.
  private let decoy: [UInt8]

  /// `threadCount` threads have the normal priority, and each remaining processor gets one with a low priority.
  init(
    cost: Int,
    threadCount: Int,
    processorCount: Int,
    waitingMax: Int = PasswordHasher.waitingMax
  ) throws {
    self.cost = cost
    decoy = Bcrypt.setting(cost: cost, salt: Self.randomSalt()) ?? []
    pool = try HashingPool(
      normalThreads: threadCount,
      lowPriorityThreads: max(0, processorCount - threadCount),
      jobsMax: waitingMax
    )
  }

  /// Runs `job` on a thread of the pool. Returns false when too much waits, or after `stop`.
  func submit(_ job: @escaping @Sendable () -> Void) -> Bool { pool.submit(job) }

  /// Lets the jobs in progress finish and drops those that wait.
  package func stop() { pool.stop() }

  /// Hashes a password on the calling thread. Nil when it contains a zero byte, at which bcrypt
  /// would cut it off.
  func hash(_ password: [UInt8]) -> [UInt8]? {
    Bcrypt.hash(password, cost: cost, salt: Self.randomSalt())
  }

  /// Whether `password` matches `hash`, computed on the calling thread. Without a hash this takes
  /// as long and returns false. An empty password matches nothing, although imported users may have its hash.
  func matches(_ password: [UInt8], _ hash: [UInt8]?) -> Bool {
    let known = hash.flatMap { $0.isEmpty || password.isEmpty ? nil : $0 }
    guard let result = Bcrypt.hash(password, as: known ?? decoy), let known else { return false }
    return Self.isEqual(result, known)
  }

  /// Compares in constant time, so that the duration does not reveal where the first difference is.
  private static func isEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
    guard left.count == right.count else { return false }
    var difference: UInt8 = 0
    for index in left.indices { difference |= left[index] ^ right[index] }
    return difference == 0
  }

  private static func randomSalt() -> [UInt8] {
    (0..<Bcrypt.saltBytes).map { _ in UInt8.random(in: .min ... .max) }
  }
}
