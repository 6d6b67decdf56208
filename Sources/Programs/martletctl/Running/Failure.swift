/// The exit codes of etcdctl.
enum ExitCode: Int32 {
  case success = 0
  case error = 1
  /// The connection failed, or the user could not be authenticated.
  case badConnection = 2
  /// The data from standard input is invalid.
  case invalidInput = 3
  /// A flag has a value that is not supported.
  case badFeature = 4
  case interrupted = 5
  case inputOutput = 6
  /// Not in etcdctl: a check has found that the cluster differs from a file.
  case drift = 7
  case badArguments = 128
}

/// Ends a command with an error.
struct Failure: Error, CustomStringConvertible {
  /// The exit code of the process.
  var status: Int32
  /// The text after `Error: `; nil when nothing is to be printed, because the error was reported
  /// already.
  var message: String?
  /// Further information, which is printed on a second line.
  var detail: String?

  init(_ code: ExitCode, _ message: String?, detail: String? = nil) {
    status = code.rawValue
    self.message = message
    self.detail = detail
  }

  /// Ends with the exit code of another program.
  init(status: Int32, _ message: String?) {
    self.status = status
    self.message = message
  }

  /// Whether a server has refused a request because the user lacks a permission.
  var isPermissionDenied = false
  /// Whether it is a timeout, or another error that a cluster without a quorum causes.
  var mayBeLackOfQuorum = false
  /// Whether no server has responded, because the connection failed.
  var isConnectionFailure = false
  /// The cause that was found afterwards, which is printed last.
  var explanation: String?

  var description: String { message ?? "exit status \(status)" }

  static func badArguments(_ message: String) -> Failure { Failure(.badArguments, message) }
}
