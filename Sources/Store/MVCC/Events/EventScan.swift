package import MartletBase

/// The part of the history that a watcher requests.
package struct EventScan: Sendable {
  /// The first revision wanted.
  package var from: Revision
  /// Only events of these keys; nil for all.
  package var filter: [Span]?
  /// The scan ends with the main revision in which it has found this many bytes of events.
  package var bytesMax = 512 << 10
  package var limits = RevisionLimits(memory: .unlimited)
  /// Whether a watch is going to read previous pairs.
  package var wantsPreviousPairs: Bool = false
  /// Whether the scan also brings the events' previous pairs into memory.
  package var loadsPreviousPairs = false
  /// If set, the scan reads the first part of these changes of a large revision instead.
  package var part: (revision: LargeRevision, subs: ClosedRange<Int64>)?

  package struct Span: Sendable {
    package var key: [UInt8]
    package var end: [UInt8]

    package init(key: [UInt8], end: [UInt8]) {
      self.key = key
      self.end = end
    }

    func contains(_ candidate: UnsafeRawBufferPointer) -> Bool {
      key.withUnsafeBytes { key in
        end.withUnsafeBytes { end in
          let span = KeySpan(key: key, rangeEnd: end)
          return compareKeys(candidate, key) >= 0 && !span.isPast(candidate)
        }
      }
    }
  }

  package init(from: Revision, filter: [Span]? = nil) {
    self.from = from
    self.filter = filter
  }

  package enum Outcome: Sendable {
    case events(EventBlock)
    /// No wanted event precedes this revision, which is too large for a block.
    case large(LargeRevision)
    /// The result of a scan with a `part`.
    case part(RevisionPart)
    /// `from` lies before this revision, the compacted one.
    case compacted(Revision)
    case failed(StoreError)
  }

  /// A scan begins no further revision after this many changes, and a revision with more changes is large.
  static let changesMax = 100_000

  func wants(_ encoded: UnsafeRawBufferPointer) -> Bool {
    guard let filter else { return true }
    guard let key = KeyValueBytes.key(of: encoded) else { return false }
    return filter.contains { $0.contains(key) }
  }
}

/// The sizes from which a revision is large. Its last event does not count, so a single event is never large.
package struct RevisionLimits: Sendable {
  /// For its events, in bytes. All watches share the encoding of a smaller revision.
  package var eventBytes: Int

  /// For its events with their previous pairs, which an event loop reads itself, in bytes.
  package var bytesWithPreviousPairs: Int { min(eventBytes, 1 << 20) }

  package init(memory: MemoryPlan) {
    eventBytes = memory.revisionEventBytesMax
  }
}
