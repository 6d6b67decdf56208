import Glibc
import MartletThreads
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
    return End(waitStatus: await Subprocess.waitStatus(of: child))
  }

  private static func start(
    _ words: [String],
    _ environment: [String],
    _ output: Int32?
  ) throws -> pid_t {
    let (child, result) = Subprocess.start(
      words.map { RawText.copy($0) },
      adding: environment.map { RawText.copy($0) },
      redirecting: output.map { [STDOUT_FILENO: $0] } ?? [:]
    )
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
