import Dispatch
import Glibc
import Synchronization

/// Runs other programs, such as the commands that are given to `watch` and `lock`.
enum ChildProcess {
  /// The running child. The lock is held while it is started, because it can already produce output that makes
  /// someone send a signal.
  private static let running = Mutex<pid_t?>(nil)

  static var isRunning: Bool { running.withLock { $0 != nil } }

  /// Sends SIGTERM to the running child, if there is one.
  static func terminate() {
    running.withLock { if let child = $0 { kill(child, SIGTERM) } }
  }

  /// The result of a command.
  struct End: Sendable {
    /// The exit code; when a signal ended the command, 128 plus the number of the signal.
    let status: Int32
    /// Go's error message; nil when the command succeeded.
    let failure: String?

    init(waitStatus: Int32) {
      let signal = waitStatus & 0x7f
      let code = waitStatus >> 8 & 0xff
      status = signal == 0 ? code : 128 + signal
      if signal != 0 {
        failure = "signal: \(SystemError.lowercased(String(cString: strsignal(signal))))"
      } else {
        failure = code == 0 ? nil : "exit status \(code)"
      }
    }
  }

  /// Runs a command with the standard input and output of this process, and waits for its end. Throws
  /// when it cannot be started. `output` is a descriptor that replaces its standard output.
  static func run(
    _ words: [String],
    environment: [String],
    output: Int32? = nil
  ) async throws -> End {
    let child = try running.withLock { running in
      let child = try start(words, environment, output)
      running = child
      return child
    }
    defer { running.withLock { $0 = nil } }
    return await Blocking.run {
      var status: Int32 = 0
      while waitpid(child, &status, 0) < 0, errno == EINTR {}
      return End(waitStatus: status)
    }
  }

  private static func start(
    _ words: [String],
    _ environment: [String],
    _ output: Int32?
  ) throws -> pid_t {
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    if let output { posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO) }
    var attributes = posix_spawnattr_t()
    posix_spawnattr_init(&attributes)
    defer { posix_spawnattr_destroy(&attributes) }
    // The child gets the default handling of the signals that this process ignores.
    var signals = sigset_t()
    sigemptyset(&signals)
    for signal in [SIGINT, SIGTERM, SIGPIPE] { sigaddset(&signals, signal) }
    posix_spawnattr_setsigdefault(&attributes, &signals)
    // Dispatch may run this on a thread that blocks all signals, which the child would inherit.
    sigemptyset(&signals)
    posix_spawnattr_setsigmask(&attributes, &signals)
    posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK))
    var inherited: [UnsafeMutablePointer<CChar>?] = []
    var index = 0
    while let entry = environ[index] {
      inherited.append(strdup(entry))
      index += 1
    }
    var variables = environment.map { RawText.copy($0) } + inherited + [nil]
    var arguments = words.map { RawText.copy($0) } + [nil]
    defer { for entry in variables + arguments { free(entry) } }
    var child: pid_t = 0
    let result = posix_spawnp(&child, words[0], &actions, &attributes, &arguments, &variables)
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

/// Runs blocking work on a thread of Dispatch, so that it does not block a thread of Swift's task pool.
enum Blocking {
  static func run<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { continuation in
      DispatchQueue.global().async { continuation.resume(returning: work()) }
    }
  }
}
