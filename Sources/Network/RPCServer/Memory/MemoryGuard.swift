package import MartletBase
import NIOCore
import Synchronization

/// Keeps the clients of a server from taking its process over a memory limit, whatever their protocol. Thread-safe.
///
/// The limits of single streams and connections leave their sum open. Each event loop therefore measures the process's memory
/// after some traffic, and closes connections as `MemoryPolicy` says.
package final class MemoryGuard: Sendable {
  /// The connections whose sockets take no more output.
  let stalledCount = Atomic<Int>(0)
  private let currentPolicy: @Sendable () -> MemoryPolicy
  private let socketBytes: Int
  private let anonymousBytes: @Sendable () -> Int
  private let release: @Sendable () -> Void
  private let nextRelease = Mutex(NIODeadline.uptimeNanoseconds(0))
  private let loops = Mutex<[RPCServerLoop]>([])

  /// The pause after `release`, as a multiple of its duration.
  private static let pauseFactor = 2

  /// `policy` is for the current limit. `usedBytes` measures the anonymous memory, and `release` returns the allocator's free memory to the system.
  package init(
    memory: MemoryPlan,
    policy: @escaping @Sendable () -> MemoryPolicy,
    usedBytes: @escaping @Sendable () -> Int,
    release: @escaping @Sendable () -> Void
  ) {
    currentPolicy = policy
    socketBytes = memory.socketUnsentBytesMax
    anonymousBytes = usedBytes
    self.release = release
  }

  var policy: MemoryPolicy { currentPolicy() }

  /// Includes the buffers of full sockets, which a cgroup counts too.
  func usedBytes() -> Int {
    anonymousBytes() + stalledCount.load(ordering: .relaxed) * socketBytes
  }

  func add(_ loop: RPCServerLoop) {
    loops.withLock { $0.append(loop) }
  }

  func remove(_ loop: RPCServerLoop) {
    loops.withLock { $0.removeAll { $0 === loop } }
  }

  /// Returns whether memory is short, and then tells all event loops: the heaviest connections may be silent ones of another.
  func measure() -> Bool {
    guard usedBytes() > policy.markBytes else { return false }
    for loop in loops.withLock({ $0 }) { loop.eventLoop.execute { loop.relieveMemory() } }
    return true
  }

  /// Whether the process has at most this much anonymous memory, if necessary after a release of its free memory.
  package func usesAtMost(_ bytes: Int) -> Bool {
    if anonymousBytes() <= bytes { return true }
    releaseFreeMemory()
    return anonymousBytes() <= bytes
  }

  /// Does nothing soon after the last time.
  func releaseFreeMemory() {
    nextRelease.withLock { next in
      let start = NIODeadline.now()
      guard start >= next else { return }
      release()
      next = .now() + (.now() - start) * Self.pauseFactor
    }
  }
}
