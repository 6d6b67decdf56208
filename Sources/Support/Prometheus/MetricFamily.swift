package import MartletBase

/// One label of a sample.
package struct MetricLabel: Hashable, Comparable, Sendable {
  package let name: String
  package let value: String

  package init(_ name: String, _ value: String) {
    self.name = name
    self.value = value
  }

  package static func < (left: MetricLabel, right: MetricLabel) -> Bool {
    (left.name, left.value) < (right.name, right.value)
  }
}

/// The name, type and help text of a metric.
package struct MetricDefinition: Sendable, Hashable {
  /// The raw values are the type names in Prometheus' text format.
  package enum Kind: String, Sendable {
    case counter
    case gauge
    case histogram
  }

  package let name: String
  package let kind: Kind
  /// A description of one sentence.
  package let help: String
  /// The upper bounds of a histogram's buckets, ascending, without the infinite one. Empty for other
  /// types.
  package let bounds: [Double]

  package init(_ name: String, _ kind: Kind, _ help: String, bounds: [Double] = []) {
    precondition(MetricName.isValid(name), "\(name) is no name for a metric")
    precondition(zip(bounds, bounds.dropFirst()).allSatisfy { $0 < $1 }, "bounds of \(name)")
    self.name = name
    self.kind = kind
    self.help = help
    self.bounds = bounds
  }
}

/// The value of a metric for one set of labels: one line of text, or a group of lines for a histogram.
package struct MetricSample: Sendable, Hashable {
  package enum Value: Sendable, Hashable {
    case number(Double)
    case histogram(BucketHistogram)
  }

  /// Sorted by name.
  package let labels: [MetricLabel]
  package let value: Value

  package init(_ value: Value, _ labels: [MetricLabel] = []) {
    self.value = value
    self.labels = labels.sorted()
  }
}

/// All samples of one metric at one moment.
package struct MetricFamily: Sendable, Hashable {
  package let definition: MetricDefinition
  package var samples: [MetricSample]

  package init(_ definition: MetricDefinition, _ samples: [MetricSample]) {
    self.definition = definition
    self.samples = samples
  }

  /// A metric without labels.
  package init(_ definition: MetricDefinition, _ value: Double) {
    self.init(definition, [MetricSample(.number(value))])
  }
}

/// Checks and makes names of metrics and labels.
package enum MetricName {
  package static func isValid(_ name: String) -> Bool {
    name.unicodeScalars.allSatisfy { isAllowed($0) || $0 == ":" } && !startsWithDigit(name)
      && !name.isEmpty
  }

  /// Makes a metric's name from any text. Characters that are not allowed are replaced by `_`.
  package static func metric(from text: String) -> String {
    cleaned(text, allowsColon: true)
  }

  /// Makes a label's name from any text. Characters that are not allowed are replaced by `_`.
  package static func label(from text: String) -> String {
    cleaned(text, allowsColon: false)
  }

  private static func cleaned(_ text: String, allowsColon: Bool) -> String {
    var name = startsWithDigit(text) || text.isEmpty ? "_" : ""
    for scalar in text.unicodeScalars {
      let isKept = isAllowed(scalar) || (allowsColon && scalar == ":")
      name.unicodeScalars.append(isKept ? scalar : "_")
    }
    return name
  }

  private static func startsWithDigit(_ text: String) -> Bool {
    text.unicodeScalars.first.map { ("0"..."9").contains($0) } ?? false
  }

  private static func isAllowed(_ scalar: Unicode.Scalar) -> Bool {
    ("a"..."z").contains(scalar) || ("A"..."Z").contains(scalar) || ("0"..."9").contains(scalar)
      || scalar == "_"
  }
}
