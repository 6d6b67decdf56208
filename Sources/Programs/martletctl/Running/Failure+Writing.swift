import MartletClient
import MartletTerminal

extension ClientError {
  /// Whether the server takes no request as large as this one. gRPC refuses the largest in its own words.
  var isTooLarge: Bool {
    code == .requestTooLarge || grpcStatus == 8 && message.contains("larger than max")
  }
}

extension Failure {
  /// Why a key was not written, in words.
  static func writing(_ key: [UInt8], bytes: Int, _ error: ClientError) -> Failure {
    let name = GoText.quoted(RawText.text(key))
    var failure = Failure(error)
    guard error.isTooLarge else {
      failure.message = "\(name): \(error.goText)"
      return error.outcome == .unknown
        ? failure.adding("it is not known whether it was written") : failure
    }
    failure.message = "\(name): the request is too large"
    return failure.adding(
      "the key and its value have \(ByteCount.text(bytes)); "
        + "servers take 1.5 MiB unless --max-request-bytes allows more"
    )
  }

  /// The same for what `StepWriter` throws.
  init(writing error: any Error) {
    switch error {
    case let refusal as StepWriter.Refusal:
      self = .writing(refusal.step.key, bytes: refusal.step.contentBytes, refusal.error)
    case let error as ClientError where error.outcome == .unknown:
      self = Failure(error).adding("the next keys may have been written too")
    default: self.init(any: error)
    }
  }

  /// The same failure with a further explanation.
  func adding(_ explanation: String) -> Failure {
    var failure = self
    failure.detail = detail.map { "\($0); \(explanation)" } ?? explanation
    return failure
  }
}
