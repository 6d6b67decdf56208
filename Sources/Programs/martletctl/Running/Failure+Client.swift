import MartletClient
import MartletKeyTools
import MartletRPC

extension Failure {
  /// Converts an error of the client to the message and exit code of etcdctl.
  init(_ error: ClientError, _ code: ExitCode = .error) {
    let code = error.code == .authenticationFailed ? ExitCode.badConnection : code
    self.init(code, error.goText, detail: error.detail)
    isPermissionDenied = error.code == .permissionDenied
    mayBeLackOfQuorum = error.mayBeLackOfQuorum
    isConnectionFailure = error.code == .unavailable && !error.isNotReady
  }

  /// Converts any error that a command has thrown.
  init(any error: any Error) {
    switch error {
    case let failure as Failure: self = failure
    case let error as ClientError: self.init(error)
    case let error as InputError:
      let code: ExitCode =
        switch error.kind {
        case .argument: .badArguments
        case .content: .invalidInput
        case .inputOutput: .inputOutput
        }
      self.init(code, error.description)
    default: self.init(.error, "\(error)")
    }
  }
}

extension ClientError {
  /// The message of etcd's Go client for this error.
  var goText: String {
    switch code {
    case .unavailable where grpcStatus == nil || !StatusKind.isFromMember(message),
      .deadlineExceeded:
      "context deadline exceeded"
    case .canceled: "context canceled"
    case .other where !isLimitExceeded:
      "rpc error: code = \(Self.statusName(grpcStatus ?? 2)) desc = \(message)"
    default: message
    }
  }

  /// Further information, which etcdctl does not print.
  var detail: String? {
    guard code == .unavailable else { return nil }
    return endpoint.map { "\($0): \(message)" } ?? message
  }

  private static func statusName(_ number: Int) -> String {
    UInt8(exactly: number).flatMap(RPCCode.init)?.name ?? "Code(\(number))"
  }
}
