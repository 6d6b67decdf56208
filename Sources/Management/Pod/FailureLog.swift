import Logging

/// Logs the failures of a step that is retried, without repeating a cause.
struct FailureLog: Sendable {
  private let message: String
  private let logger: Logger
  /// Nil unless the last attempt has failed.
  private(set) var cause: String?

  init(_ message: String, _ logger: Logger) {
    self.message = message
    self.logger = logger
  }

  mutating func note(_ error: any Error) {
    guard cause != "\(error)" else { return }
    cause = "\(error)"
    logger.warning("\(message)", metadata: ["cause": "\(error)"])
  }

  mutating func clear() { cause = nil }
}
