package import MartletBase
package import MartletCrypto
package import MartletObjectStore
package import MartletRaft
package import MartletReplica

/// The state that a segment describes at its start or its end.
package struct Checkpoint: Sendable {
  package let position: StreamPosition
  package let object: BackupObject

  package init(position: StreamPosition, object: BackupObject) {
    self.position = position
    self.object = object
  }

  package var isEnd: Bool { position.index == object.end.index }

  /// Throws `damaged` unless the reader's state, `actual`, is the described one.
  package func verify(_ actual: StreamPosition) throws(BackupError) {
    guard actual != position else { return }
    let subject =
      isEnd ? "its entries lead to another state" : "it does not continue the state before it"
    throw .damaged(object: object.name, reason: "\(subject) (\(actual.difference(from: position)))")
  }
}

/// Reads the entries of consecutive segments, each entry once. It prefetches them with bounded memory.
package final class SegmentReader {
  package enum Step {
    case entries([Entry])
    /// The state after the entries so far. It follows every verified segment, and precedes one that does not overlap.
    case checkpoint(Checkpoint)
  }

  private let prefetcher: ObjectPrefetcher
  private var lastIndex: LogIndex
  private var end: StreamPosition?
  /// The segment of the latest step or error.
  package private(set) var segment: BackupObject?

  /// `segments` must continue the state at `index`, as those of `BackupCatalog.chain(after:)` do. `ObjectDecoder`
  /// describes the other parameters.
  package init(
    _ segments: [BackupObject],
    after index: LogIndex,
    from store: any ObjectStore,
    keys: [SecretKey],
    memory: MemoryPlan,
    requiresEncryption: Bool,
    parallelReadsMax: Int? = nil
  ) throws {
    lastIndex = index
    prefetcher = try ObjectPrefetcher(
      segments,
      from: store,
      keys: keys,
      memory: memory,
      requiresEncryption: requiresEncryption,
      threadsMax: parallelReadsMax ?? ObjectPrefetcher.threadsMax
    )
  }

  /// The stored size of the steps so far.
  package var storedBytes: Int { prefetcher.storedBytes }

  /// Returns nil after the last segment. Throws `BackupError`, `ObjectStoreError`, or the error of `whileWaiting`,
  /// which is called periodically during a wait. The reader must not be used after an error.
  package func next(whileWaiting: () throws -> Void = {}) throws -> Step? {
    while let object = prefetcher.current {
      segment = object
      precondition(object.start <= lastIndex, "\(object.name) does not continue \(lastIndex)")
      switch try prefetcher.next(whileWaiting: whileWaiting) {
      case .description(let description, _):
        end = description.end
        if let start = description.comparableStart, start.index == lastIndex {
          return .checkpoint(Checkpoint(position: start, object: object))
        }
      case .entries(let entries):
        let unread = entries.drop { $0.index <= lastIndex }
        guard let last = unread.last else { continue }
        lastIndex = last.index
        return .entries(unread.count == entries.count ? entries : Array(unread))
      case .end:
        if let end, end.index == lastIndex {
          return .checkpoint(Checkpoint(position: end, object: object))
        }
      case .records:
        preconditionFailure("\(object.name) is not a segment")
      }
    }
    return nil
  }
}

extension StreamPosition {
  /// Names the first field that differs from `expected`.
  func difference(from expected: StreamPosition) -> String {
    let fields: [(name: String, text: (StreamPosition) -> String)] = [
      ("index", { "\($0.index)" }), ("revision", { "\($0.revision)" }),
      ("state hash", { String($0.hash, radix: 16) }), ("term", { "\($0.term)" }),
      ("time", { "\($0.time)" }),
    ]
    guard let field = fields.first(where: { $0.text(self) != $0.text(expected) }) else { return "" }
    return "\(field.name) \(field.text(self)) instead of \(field.text(expected))"
  }
}
