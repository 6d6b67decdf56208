import Glibc
import MartletThreads
import Synchronization

/// Runs other programs, such as the commands that are given to `watch` and `lock`.
enum ChildProcess {
  struct State {
    var running: Set<pid_t> = []
    /// The processes that have got SIGTERM.
    var signalled: Set<pid_t> = []
  }

  /// The lock is held while a child is started, because it can already produce output that makes someone send a signal.
  static let state = Mutex(State())

  /// The descriptors that this program got from its parent. Only these pass on to a child. `main` reads it first.
  static let inheritedDescriptors: Set<Int32> = openDescriptors()

  private static func openDescriptors() -> Set<Int32> {
    var entries: [pollfd] = (0..<FD_SETSIZE).map { pollfd(fd: $0, events: 0, revents: 0) }
    _ = poll(&entries, nfds_t(entries.count), 0)
    return Set(entries.filter { $0.revents != Int16(POLLNVAL) }.map(\.fd))
  }

  static var isRunning: Bool { state.withLock { !$0.running.isEmpty } }

  /// Sends SIGTERM to the running children.
  static func terminate() {
    state.withLock { state in
      state.signalled.formUnion(state.running)
      for child in state.running { kill(child, SIGTERM) }
    }
  }

  /// The result of a command.
  struct End: Sendable {
    /// The exit code; when a signal ended the command, 128 plus the number of the signal.
    let status: Int32
    /// Go's error message; nil when the command succeeded.
    let failure: String?
    let isBySignal: Bool

    init(waitStatus: Int32) {
      let signal = waitStatus & 0x7f
      let code = waitStatus >> 8 & 0xff
      status = signal == 0 ? code : 128 + signal
      isBySignal = signal != 0
      if isBySignal {
        failure = "signal: \(SystemError.lowercased(String(cString: strsignal(signal))))"
      } else {
        failure = code == 0 ? nil : "exit status \(code)"
      }
    }
  }

  /// Runs a command with the standard input and output of this process, and waits for its end. Throws
  /// when it cannot be started. `descriptors` replace those of the command.
  static func run(
    _ words: [String],
    environment: [String],
    redirecting descriptors: [Int32: Int32] = [:]
  ) async throws -> End {
    let child: pid_t = try start(words, environment: environment, redirecting: descriptors)
    defer { state.withLock { _ = $0.running.remove(child) } }
    return End(waitStatus: await Subprocess.waitStatus(of: child))
  }

  static func start(
    _ words: [String],
    environment: [String],
    redirecting descriptors: [Int32: Int32] = [:]
  ) throws -> pid_t {
    // SwiftNIO does not mark its own, so the child would have the authenticated connection.
    for own in openDescriptors().subtracting(inheritedDescriptors) {
      _ = fcntl(own, F_SETFD, FD_CLOEXEC)
    }
    let (child, result) = state.withLock { state in
      let started = Subprocess.start(
        words.map { RawText.copy($0) },
        adding: environment.map { RawText.copy($0) },
        redirecting: descriptors
      )
      if started.error == 0 { state.running.insert(started.child) }
      return started
    }
    guard result == 0 else {
      guard !words[0].contains("/") else {
        throw Failure(.error, "fork/exec \(words[0]): \(SystemError.text(result))")
      }
      let reason =
        result == ENOENT ? "executable file not found in $PATH" : SystemError.text(result)
      throw Failure(.error, "exec: \(GoText.quoted(words[0])): \(reason)")
    }
    return child
  }
}
