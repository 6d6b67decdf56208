package import Logging
package import MartletConfiguration
package import MartletRPC
import MartletThreads
import Tracing

/// How calls are observed, as the configuration asks: slow requests are logged, latencies measured and spans
/// traced. Makes the `CallObservation` of each event loop.
package struct CallObservationFactory: Sendable {
  let slowCallNanoseconds: UInt64
  let slowRequests: SlowRequestLog
  let measuresLatency: Bool
  /// Nil when tracing is off or no tracer was bootstrapped.
  let tracer: (any Tracer)?

  package init(_ configuration: ServerConfiguration, logger: Logger) {
    slowCallNanoseconds = configuration.warningUnaryRequestDuration.wholeNanoseconds
    slowRequests = SlowRequestLog(logger: logger)
    measuresLatency = configuration.metrics == "extensive"
    tracer = configuration.enableDistributedTracing ? Self.bootstrappedTracer(logger) : nil
  }

  /// The process's tracer; nil, with a warning in the log, when none was bootstrapped.
  private static func bootstrappedTracer(_ logger: Logger) -> (any Tracer)? {
    let tracer = InstrumentationSystem.tracer
    guard tracer is NoOpTracer else { return tracer }
    logger.warning(
      """
      --enable-distributed-tracing has no effect: no tracer is bootstrapped. This program has no \
      exporter of its own; one that embeds a member bootstraps InstrumentationSystem first
      """
    )
    return nil
  }

  package func observation() -> CallObservation {
    var observation = CallObservation()
    observation.slowCallNanoseconds = slowCallNanoseconds
    observation.onSlowCall = { [slowRequests] in slowRequests.note($0) }
    observation.measuresLatency = measuresLatency
    observation.measuresRequests = true
    observation.tracer = tracer.map { RequestTracer($0) }
    return observation
  }
}
