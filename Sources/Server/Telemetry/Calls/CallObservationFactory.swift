package import Logging
package import MartletConfiguration
package import MartletRPCServer
import MartletThreads
package import NIOCore
import Tracing

/// How calls are observed, as the configuration asks: slow requests are logged, latencies measured and spans
/// traced. Makes the `CallObservation` of each event loop.
package struct CallObservationFactory: Sendable {
  let slowRequests: SlowRequestLog
  let measuresLatency: Bool
  /// Nil when tracing is off.
  let tracer: (any Tracer)?

  /// A tracer that the embedding program has bootstrapped takes precedence over the member's own, whose connection
  /// runs on `group`.
  package init(
    _ configuration: ServerConfiguration,
    group: any EventLoopGroup,
    metrics: MemberMetrics,
    logger: Logger
  ) throws(ConfigurationError) {
    slowRequests = SlowRequestLog(
      thresholdNanoseconds: configuration.warningUnaryRequestDuration.wholeNanoseconds,
      logger: logger
    )
    measuresLatency = configuration.metrics == "extensive"
    if !configuration.enableDistributedTracing {
      tracer = nil
    } else if InstrumentationSystem.tracer is NoOpTracer {
      tracer = OTLPTracer(
        sampler: TraceSampler(perMillion: configuration.distributedTracingSamplingRate),
        exporter: try SpanExporter(
          configuration,
          group: group,
          registry: metrics.registry,
          logger: logger
        )
      )
    } else {
      tracer = InstrumentationSystem.tracer
    }
  }

  /// The background job of the member's own tracer. Returns at once if there is none.
  package func exportSpans() async {
    await (tracer as? OTLPTracer)?.exporter.run()
  }

  /// Sets up the observation of an event loop's calls.
  package func observe(_ calls: RPCServerLoop) {
    calls.observe(observation())
    calls.interceptors.add(slowRequests)
  }

  private func observation() -> CallObservation {
    var observation = CallObservation()
    observation.measuresLatency = measuresLatency
    observation.measuresRequests = true
    observation.tracer = tracer.map { RequestTracer($0) }
    return observation
  }
}
