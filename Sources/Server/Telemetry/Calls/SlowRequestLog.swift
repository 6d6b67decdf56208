import Logging
import MartletBase
import MartletEvents
import MartletRPC
import MartletRPCServer

/// Logs unary requests that took long, with method, client, duration and sizes, but never their content.
final class SlowRequestLog: RequestInterceptor, Sendable {
  /// How many lines may be written in a burst, and in each second after that. In an overload, a sample is
  /// enough.
  static let linesBurst = 50
  static let linesPerSecond = 10

  private let thresholdNanoseconds: UInt64
  private let logger: Logger
  private let rate = LogRateLimiter(burst: linesBurst, perSecond: linesPerSecond)

  init(thresholdNanoseconds: UInt64, logger: Logger) {
    self.thresholdNanoseconds = thresholdNanoseconds
    self.logger = logger
  }

  func ended(_ call: ClientRequest) {
    guard call.nanoseconds >= thresholdNanoseconds, !call.method.isLongLived,
      let suppressed = rate.admit()
    else { return }
    var fields: Logger.Metadata = [
      "method": .string(call.method.path),
      "remote": .string(String(decoding: call.address, as: UTF8.self)),
      "code": .string(call.code.name),
      "time spent": .duration(nanoseconds: call.nanoseconds),
      "request size": .stringConvertible(call.bytesIn),
      "response size": .stringConvertible(call.bytesOut),
    ]
    fields.addSuppressedCount(suppressed)
    logger.log(.slowRequest, fields)
  }
}
