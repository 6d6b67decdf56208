package import MartletConversion

/// The progress of an operation, in bytes of its input.
package struct ProgressStep: Sendable {
  package var phase: String
  package var doneBytes: Int
  package var totalBytes: Int

  /// Shows no progress, and only gives the receiver a chance to cancel.
  package static let heartbeat = ProgressStep(phase: "", doneBytes: 0, totalBytes: 0)

  package init(phase: String, doneBytes: Int, totalBytes: Int) {
    self.phase = phase
    self.doneBytes = doneBytes
    self.totalBytes = totalBytes
  }
}

/// Called from time to time with the progress. When it throws, the operation is cancelled and removes
/// what it has made.
package typealias ProgressReport = (ProgressStep) throws -> Void

/// Passes the progress of a store's conversion on to `report`.
package func forwarding(to report: @escaping ProgressReport) -> ConversionProgress {
  { try report(ProgressStep(phase: $0, doneBytes: $1, totalBytes: $2)) }
}

/// Reports the progress of one phase of an operation.
package struct ProgressPhase {
  private let phase: String
  private let totalBytes: Int
  private let report: ProgressReport

  package init(_ phase: String, totalBytes: Int, _ report: @escaping ProgressReport) throws {
    self.phase = phase
    self.totalBytes = totalBytes
    self.report = report
    try note(0)
  }

  package func note(_ doneBytes: Int) throws {
    try report(
      ProgressStep(phase: phase, doneBytes: min(doneBytes, totalBytes), totalBytes: totalBytes)
    )
  }

  package func end() throws { try note(totalBytes) }
}
