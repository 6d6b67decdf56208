import Glibc
import Synchronization

/// Asks for passwords, without showing them on the terminal.
enum PasswordPrompt {
  nonisolated(unsafe) private static var lines = InputLines()
  private static let answers = Mutex<[String: String]>([:])

  /// Asks only once per process for each prompt, even when several clients are made.
  static func once(_ prompt: String) throws -> String {
    if let answer = answers.withLock({ $0[prompt] }) { return answer }
    // A login needs UTF-8, and a stored password may have U+FFFD in place of other bytes.
    let answer = String(decoding: RawText.bytes(try ask(prompt)), as: UTF8.self)
    answers.withLock { $0[prompt] = answer }
    return answer
  }

  /// Reads one line from standard input. The prompt goes to standard output, as in etcdctl.
  static func ask(_ prompt: String) throws -> String {
    var shown = termios()
    let isTerminal = tcgetattr(STDIN_FILENO, &shown) == 0
    if isTerminal {
      var hidden = shown
      hidden.c_lflag &= ~tcflag_t(ECHO)
      tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden)
    }
    // The prompt is printed only after the terminal has been set up, so that what is typed after it is
    // neither shown nor lost.
    Streams.print(prompt, terminator: "")
    defer {
      if isTerminal { tcsetattr(STDIN_FILENO, TCSAFLUSH, &shown) }
      Streams.print("")
    }
    return try nextLine()
  }

  /// The next line without its end, which may include a carriage return from a Windows file.
  private static func nextLine() throws -> String {
    var line = try lines.next()?.text ?? []
    if line.last == UInt8(ascii: "\r") { line.removeLast() }
    return RawText.text(line)
  }

  /// White space around a password from a file or a pipe is a mistake that nobody sees.
  private static func storedPassword() throws -> String {
    let line: String = try nextLine()
    guard line.first?.isWhitespace != true, line.last?.isWhitespace != true else {
      throw Failure.badArguments(
        "the password begins or ends with white space; remove that, or omit --interactive=false "
          + "and give the password twice"
      )
    }
    return line
  }

  /// Reads a new password for a user. It is asked for twice, or, when `isInteractive` is false, read
  /// from one line without a prompt.
  static func new(for user: String, isInteractive: Bool) throws -> String {
    guard isInteractive else { return try storedPassword() }
    let first = try ask("Password of \(user): ")
    guard !first.isEmpty else { throw Failure.badArguments("empty password") }
    let second = try ask("Type password of \(user) again for confirmation: ")
    guard first == second else { throw Failure.badArguments("given passwords are different") }
    return first
  }
}
