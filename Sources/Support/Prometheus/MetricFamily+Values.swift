package import MartletBase

/// A value that becomes the samples of a metric.
package protocol MetricValue {
  var samples: [MetricSample] { get }
}

extension MetricValue where Self: BinaryInteger {
  package var samples: [MetricSample] { Double(self).samples }
}

extension Int: MetricValue {}
extension Int64: MetricValue {}
extension UInt64: MetricValue {}

extension Double: MetricValue {
  package var samples: [MetricSample] { [MetricSample(.number(self))] }
}

extension Bool: MetricValue {
  package var samples: [MetricSample] { (self ? 1.0 : 0.0).samples }
}

extension BucketHistogram: MetricValue {
  package var samples: [MetricSample] { [MetricSample(.histogram(self))] }
}

extension [MetricSample]: MetricValue {
  package var samples: [MetricSample] { self }
}

extension MetricValue {
  /// The samples of this value with the given labels.
  package func labeled(_ labels: KeyValuePairs<String, String>) -> [MetricSample] {
    samples.map { MetricSample($0.value, $0.labels + labels.map(MetricLabel.init)) }
  }
}

// Metrics that are read at a scrape: `.gauge("queue_length", queue.count).help("Number of waiting jobs.")`.
extension MetricFamily {
  package static func gauge(_ name: String, _ value: some MetricValue) -> MetricFamily {
    MetricFamily(MetricDefinition(name, .gauge, ""), value.samples)
  }

  package static func counter(_ name: String, _ value: some MetricValue) -> MetricFamily {
    MetricFamily(MetricDefinition(name, .counter, ""), value.samples)
  }

  package static func histogram(_ name: String, _ value: some MetricValue) -> MetricFamily {
    MetricFamily(MetricDefinition(name, .histogram, ""), value.samples)
  }

  package func help(_ text: String) -> MetricFamily {
    MetricFamily(MetricDefinition(definition.name, definition.kind, text), samples)
  }
}
