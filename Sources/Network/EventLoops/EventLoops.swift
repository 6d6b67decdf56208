package import MartletThreads
package import NIOCore
package import NIOPosix
import Synchronization

/// Provides the event loops of the servers and proxies. Thread-safe.
///
/// A group is never shut down, because tasks and name lookups may outlive their server, and SwiftNIO treats work for a
/// stopped event loop as a fatal error. Its threads stay idle until the next server acquires it, as after a repair.
package enum EventLoops {
  /// For threads that others start meanwhile, and those that the kernel still counts after they were joined.
  private static let spareThreadCount: Int = 3

  /// By the number of their threads.
  private static let idle = Mutex<[Int: [MultiThreadedEventLoopGroup]]>([:])
  private static let sharedLoop = Mutex<(any EventLoop)?>(nil)

  /// Returns a group that no running server uses.
  package static func acquire(threadCount: Int) throws(ThreadError) -> MultiThreadedEventLoopGroup {
    if let group = idle.withLock({ $0[threadCount]?.popLast() }) { return group }
    try checkRoom(forThreads: threadCount + spareThreadCount)
    return MultiThreadedEventLoopGroup(numberOfThreads: threadCount)
  }

  /// Call it once, after closing the group's channels and cancelling its repeated tasks.
  package static func release(_ group: MultiThreadedEventLoopGroup) {
    let threadCount: Int = Array(group.makeIterator()).count
    idle.withLock { $0[threadCount, default: []].append(group) }
  }

  /// One loop for the work that must not delay clients or peers, such as uploads, joins and probes. It starts at its first use.
  package static func shared() throws(ThreadError) -> any EventLoop {
    try sharedLoop.withLock { loop throws(ThreadError) in
      let running: any EventLoop = if let loop { loop } else { try acquire(threadCount: 1).next() }
      loop = running
      return running
    }
  }

  /// SwiftNIO traps if it cannot create a thread, so as many are created and ended first.
  private static func checkRoom(forThreads count: Int) throws(ThreadError) {
    let end = Mailbox<Void>()
    let threads: [WorkerThread] = try WorkerThread.pool(
      of: count,
      name: { "martlet-loop-\($0)" },
      stop: end.close,
      body: { _ in _ = end.takeOne() }
    )
    end.close()
    for thread in threads { thread.join() }
  }
}
