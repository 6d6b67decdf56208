import Glibc
import MartletBase

/// The system has refused a new thread, usually because of a limit of processes or of memory.
package struct ThreadError: Error, CustomStringConvertible {
  let name: String
  let code: Int32

  package var description: String {
    "cannot start the thread \(name): \(String(cString: strerror(code)))"
  }
}

/// A named operating-system thread that runs one body to its end.
///
/// The replica, the log writer and the flush worker each own one: they block on disks and
/// mailboxes, which neither an event loop nor the cooperative pool may do.
package final class WorkerThread: Sendable {
  private enum Handle {
    case real(pthread_t)
    /// A thread of a `VirtualSystem`.
    case virtual(Int)
  }

  private let handle: Handle

  private final class Start {
    let name: String
    let body: @Sendable () -> Void

    init(name: String, body: @escaping @Sendable () -> Void) {
      self.name = name
      self.body = body
    }
  }

  /// Starts a thread. `name` shows in `top -H` and perf; the kernel keeps its first 15 bytes.
  package init(name: String, _ body: @escaping @Sendable () -> Void) throws(ThreadError) {
    if let system = CurrentSystem.virtual {
      handle = .virtual(system.startThread(body))
      return
    }
    let start = Unmanaged.passRetained(Start(name: name, body: body))
    var handle = pthread_t()
    let result = pthread_create(
      &handle,
      nil,
      { argument in
        guard let argument else { return nil }
        let start = Unmanaged<Start>.fromOpaque(argument).takeRetainedValue()
        WorkerThread.setName(start.name)
        start.body()
        return nil
      },
      start.toOpaque()
    )
    guard result == 0 else {
      start.release()
      throw ThreadError(name: name, code: result)
    }
    self.handle = .real(handle)
  }

  /// Starts all of `count` threads, or none: after a failure it calls `stop`, which must end the bodies, and waits for them.
  package static func pool(
    of count: Int,
    name: (_ number: Int) -> String,
    stop: () -> Void,
    body: @escaping @Sendable (_ number: Int) -> Void
  ) throws(ThreadError) -> [WorkerThread] {
    var threads: [WorkerThread] = []
    for number in 0..<count {
      do throws(ThreadError) {
        threads.append(try WorkerThread(name: name(number)) { body(number) })
      } catch {
        stop()
        for thread in threads { thread.join() }
        throw error
      }
    }
    return threads
  }

  /// Waits for the body to return. Call once.
  package func join() {
    switch handle {
    case .real(let thread): pthread_join(thread, nil)
    case .virtual(let thread): CurrentSystem.virtual?.join(thread: thread)
    }
  }

  /// Lets the thread end without a `join`.
  package func detach() {
    if case .real(let thread) = handle { pthread_detach(thread) }
  }

  /// Blocks the calling thread.
  package static func sleep(for duration: Duration) {
    let deadline: MonotonicTime = .after(duration)
    if let system = CurrentSystem.virtual {
      _ = system.wait(for: nil, until: deadline.nanoseconds)
      return
    }
    var time: timespec = deadline.timespec
    while clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, nil) == EINTR {}
  }

  /// Gives the calling thread, and those that it starts, a tenth of the weight of the others, so that it still advances on a
  /// saturated machine. An unprivileged thread cannot undo this.
  package static func lowerPriority() {
    if CurrentSystem.virtual == nil { _ = nice(10) }
  }

  /// Names the calling thread. The name only helps people who look at the process, so a failure does not
  /// matter.
  private static func setName(_ name: String) {
    let descriptor = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return }
    var name = String(name.prefix(15))
    name.withUTF8 { _ = write(descriptor, $0.baseAddress, $0.count) }
    close(descriptor)
  }
}
