import CoreMetrics
import MartletPrometheus

/// Defines metrics in a registry and makes their instruments.
struct InstrumentMaker {
  let registry: MetricsRegistry

  private var factory: PrometheusFactory { PrometheusFactory(registry) }

  /// Defines a metric and returns its name.
  func define(_ name: String, _ kind: MetricDefinition.Kind, _ help: String) -> String {
    registry.define([MetricDefinition(name, kind, help)])
    return name
  }

  /// Defines a histogram and returns its name.
  func histogram(_ name: String, _ help: String, buckets: [Double]) -> String {
    registry.define([MetricDefinition(name, .histogram, help, bounds: buckets)])
    return name
  }

  func timer(_ name: String, _ help: String, buckets: [Double]) -> Timer {
    Timer(label: histogram(name, help, buckets: buckets), factory: factory)
  }

  func recorder(_ name: String, _ help: String, buckets: [Double]) -> Recorder {
    Recorder(label: histogram(name, help, buckets: buckets), aggregate: true, factory: factory)
  }

  func meter(_ name: String, _ help: String) -> Meter {
    Meter(label: define(name, .gauge, help), factory: factory)
  }

  func counter(_ name: String, _ help: String) -> Counter {
    Counter(label: define(name, .counter, help), factory: factory)
  }

  func gauge(_ name: String, _ help: String) -> Gauge {
    Gauge(label: define(name, .gauge, help), factory: factory)
  }
}
