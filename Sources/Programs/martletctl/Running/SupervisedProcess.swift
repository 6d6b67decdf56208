import CMartletSubreaper
import Glibc
import MartletFiles
import MartletThreads
import Synchronization

/// A child process together with its descendants. No other child may be started while it runs.
struct SupervisedProcess: Sendable {
  private let child: pid_t
  /// The children that this process had before.
  private let unrelated: Set<pid_t>
  /// The child's session, which this process may leave.
  private let session: pid_t = getsid(0)

  init(
    _ words: [String],
    environment: [String] = [],
    redirecting descriptors: [Int32: Int32] = [:]
  ) throws {
    martlet_become_subreaper()
    unrelated = SessionProcesses(session).children(of: getpid())
    child = try ChildProcess.start(words, environment: environment, redirecting: descriptors)
  }

  /// Waits for the end of the child.
  ///
  /// A shell that a signal ends leaves its current program running. So after a signal, this also ends the processes that the
  /// child has left behind, and waits for them.
  func wait() async -> ChildProcess.End {
    defer { ChildProcess.state.withLock { $0.running = [] } }
    let end = ChildProcess.End(waitStatus: await reap { $0 == child })
    if end.isBySignal || ChildProcess.state.withLock({ !$0.signalled.isEmpty }) {
      await endOrphans()
    }
    return end
  }

  /// Sends SIGTERM to all processes: a shell with a trap does not react to it until its current program has ended.
  func terminateAll() { terminateOnce(all) }

  func killAll() {
    for process in all { kill(process, SIGKILL) }
  }

  private var all: [pid_t] {
    let processes = SessionProcesses(session)
    let own: Set<pid_t> = processes.children(of: getpid()).subtracting(unrelated)
    return Array(ChildProcess.state.withLock { $0.running }) + own.flatMap(processes.tree)
  }

  /// A process gets SIGTERM only when its parent has ended, which may stop it in its own way.
  private func endOrphans() async {
    while true {
      let orphans: Set<pid_t> = SessionProcesses(session).children(of: getpid()).subtracting(
        unrelated
      )
      guard !orphans.isEmpty else { return }
      ChildProcess.state.withLock { $0.running = orphans }
      terminateOnce(orphans)
      _ = await reap { orphans.contains($0) }
    }
  }

  private func terminateOnce(_ processes: some Sequence<pid_t>) {
    ChildProcess.state.withLock { state in
      for process in processes where state.signalled.insert(process).inserted {
        kill(process, SIGTERM)
      }
    }
  }

  /// Collects every child that ends, so that no zombie remains. Returns the wait status of the first that `isAwaited`.
  private func reap(until isAwaited: @escaping @Sendable (pid_t) -> Bool) async -> Int32 {
    await BlockingWork.runToEnd(name: "martlet-child") {
      var status: Int32 = 0
      while true {
        let ended: pid_t = waitpid(-1, &status, 0)
        if ended < 0 ? errno != EINTR : isAwaited(ended) { return status }
      }
    }
  }
}

/// The processes of a session at one time. That omits daemons, which begin their own because they are meant to stay.
private struct SessionProcesses {
  private var childrenByParent: [pid_t: Set<pid_t>] = [:]

  init(_ session: pid_t) {
    // The /proc of another PID namespace has other numbers.
    guard Self.parent(of: "\(getpid())") == getppid() else { return }
    for name in (try? Files.list("/proc")) ?? [] {
      guard let process = pid_t(name), getsid(process) == session,
        let parent = Self.parent(of: name)
      else { continue }
      childrenByParent[parent, default: []].insert(process)
    }
  }

  func children(of parent: pid_t) -> Set<pid_t> { childrenByParent[parent] ?? [] }

  /// The process, followed by its descendants.
  func tree(of root: pid_t) -> [pid_t] { [root] + children(of: root).flatMap(tree) }

  /// The file has the program's name in parentheses, and then the state and the parent.
  private static func parent(of process: String) -> pid_t? {
    guard let bytes = try? Files.read("/proc/\(process)/stat", bytesMax: 4096),
      let nameEnd = bytes.lastIndex(of: UInt8(ascii: ")"))
    else { return nil }
    let fields: [Substring] = String(decoding: bytes[nameEnd...], as: UTF8.self).split(
      separator: " "
    )
    return fields.count > 2 ? pid_t(fields[2]) : nil
  }
}
