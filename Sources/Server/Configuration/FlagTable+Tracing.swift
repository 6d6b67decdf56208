extension FlagTable {
  static let tracing: [ServerFlag] = [
    ServerFlag(
      "enable-distributed-tracing",
      .bool(\.enableDistributedTracing),
      "Export spans of requests to an OpenTelemetry collector, by OTLP over gRPC."
    ),
    ServerFlag(
      "distributed-tracing-address",
      .text(\.distributedTracingAddress),
      "Address of the trace collector: host:port or unix:path. The connection is not encrypted."
    ),
    ServerFlag(
      "distributed-tracing-service-name",
      .text(\.distributedTracingServiceName),
      "Service name in traces. Use the same on all members."
    ),
    ServerFlag(
      "distributed-tracing-instance-id",
      .text(\.distributedTracingInstanceID),
      "Instance ID in traces. Use a different one on each member."
    ),
    ServerFlag(
      "distributed-tracing-sampling-rate",
      .integer(\.distributedTracingSamplingRate),
      "Number of requests per million that start a trace. A request with a traceparent follows "
        + "its caller's sampling decision instead."
    ),
  ]
}
