import MartletClient
import MartletKeyTools
import MartletTerminal

extension Failure {
  /// Why a key was not written, in words.
  static func writing(_ key: [UInt8], bytes: Int, _ error: ClientError) -> Failure {
    let name = KeyText.quoted(key)
    var failure = Failure(error)
    guard error.isTooLarge else {
      failure.message = "\(name): \(error.goText)"
      return error.outcome == .unknown
        ? failure.adding("the key may or may not have been written") : failure
    }
    failure.message = "\(name): the request is too large"
    return failure.adding(
      "the size of the key and its value is \(ByteCount.text(bytes)); "
        + "the server's limit is set by --max-request-bytes, 1.5 MiB by default"
    )
  }

  /// Describes an error of `KeyCopy` or `KeyImport`.
  init(writing error: any Error) {
    switch error {
    case let write as RejectedWrite:
      self = .writing(write.key, bytes: write.bytes, write.error)
    case let error as ClientError where error.outcome == .unknown:
      self = Failure(error).adding("more keys may have been written")
    default: self.init(any: error)
    }
  }

  /// A copy of this failure with a further explanation.
  func adding(_ explanation: String) -> Failure {
    var failure = self
    failure.detail = detail.map { "\($0); \(explanation)" } ?? explanation
    return failure
  }
}
