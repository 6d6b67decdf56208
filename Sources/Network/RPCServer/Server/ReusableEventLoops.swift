package import NIOPosix
import Synchronization

/// The event loop groups of servers that stop while their process continues, as in a repair. Thread-safe.
///
/// A group is never shut down, because tasks and name lookups may outlive their server, and SwiftNIO treats work for a
/// stopped event loop as a fatal error. Its threads stay idle until the next server acquires it.
package enum ReusableEventLoops {
  /// By the number of their threads.
  private static let idle = Mutex<[Int: [MultiThreadedEventLoopGroup]]>([:])

  /// Returns a group that no running server uses.
  package static func acquire(threadCount: Int) -> MultiThreadedEventLoopGroup {
    idle.withLock { $0[threadCount]?.popLast() }
      ?? MultiThreadedEventLoopGroup(numberOfThreads: threadCount)
  }

  /// Call it once, after closing the group's channels and cancelling its repeated tasks.
  package static func release(_ group: MultiThreadedEventLoopGroup) {
    let threadCount: Int = Array(group.makeIterator()).count
    idle.withLock { $0[threadCount, default: []].append(group) }
  }
}
