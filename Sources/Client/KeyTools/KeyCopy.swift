import MartletClient
import MartletProto

/// Copies or moves keys, which get another beginning. A key that is moved is there at any time, under one name or
/// the other.
package struct KeyCopy: Sendable {
  let connection: Connection
  /// The prefix of the keys, or a single key.
  package let source: [UInt8]
  let destination: [UInt8]
  /// Whether `source` stands for all keys that begin with it.
  package let isPrefix: Bool
  /// Whether the keys are deleted at their old place.
  package var isMove = false
  /// Whether keys at the destination are overwritten even if that loses their value or shortens their lifetime.
  package var overwrites = false

  package init(
    _ connection: Connection,
    from source: [UInt8],
    to destination: [UInt8],
    isPrefix: Bool
  ) {
    self.connection = connection
    self.source = source
    self.destination = destination
    self.isPrefix = isPrefix
  }

  package struct Result: Sendable {
    /// The keys that were copied or moved.
    package var doneCount = 0
    /// The keys that there were to copy.
    package var totalCount = 0
    /// Keys that were at the destination already, with the same value and lease.
    package var equalCount = 0

    package init() {}
  }

  /// Keys at the destination are in the way, so nothing was done.
  package struct Occupied: Error, CustomStringConvertible {
    let count: Int
    let first: [UInt8]

    package var description: String {
      let others = count > 1 ? " and \(count - 1) more keys" : ""
      return "\(KeyText.quoted(first))\(others) would be overwritten"
    }
  }

  /// Whether one range contains the other, so that a key could be both read and written.
  package var isOverlapping: Bool {
    isPrefix && (source.starts(with: destination) || destination.starts(with: source))
  }

  private func target(_ key: [UInt8]) -> [UInt8] { destination + key.dropFirst(source.count) }

  /// `progress` gets the result so far, after each transaction.
  package func run(_ result: inout Result, progress: (Result) throws -> Void) async throws {
    var request = isPrefix ? .prefix(source) : Etcdserverpb.RangeRequest(key: source)
    request.countOnly = true
    let now = try await connection.range(request)
    result.totalCount = Int(now.count)
    let revision = now.header?.revision ?? 0
    try await checkDestination(at: revision)
    var writer = StepWriter(connection)
    var steps: [StepWriter.Step] = []
    var bytes: Int = 0
    func send(_ result: inout Result) async throws {
      defer { result.doneCount = writer.doneCount }
      for step in try await writer.write(steps) { try await retry(step, &writer, &result) }
      steps = []
      bytes = 0
    }
    for try await pair in pairs(at: revision) {
      guard let old = pair.old else { continue }
      if let step = step(old, pair.new) { steps.append(step) } else { result.equalCount += 1 }
      bytes += old.value.count
      guard steps.count >= 64 || bytes >= PageSize.bytesMax else { continue }
      try await send(&result)
      try progress(result)
    }
    try await send(&result)
  }

  private func pairs(at revision: Int64) -> KeyPairs {
    KeyPairs(connection, old: (source, revision), new: (destination, revision), isPrefix: isPrefix)
  }

  /// Throws `Occupied` when a key would be overwritten that must not be.
  private func checkDestination(at revision: Int64) async throws {
    var request = isPrefix ? .prefix(destination) : Etcdserverpb.RangeRequest(key: destination)
    request.countOnly = true
    guard !overwrites, try await connection.range(request).count > 0 else { return }
    var count = 0
    var first: [UInt8] = []
    for try await pair in pairs(at: revision) {
      guard let old = pair.old, let new = pair.new, conflicts(old, with: new) else { continue }
      if count == 0 { first = new.key }
      count += 1
    }
    if count > 0 { throw Occupied(count: count, first: first) }
  }

  /// Whether copying `pair` would lose the value of `present`, or attach it to a lease that may expire earlier.
  private func conflicts(_ pair: Mvccpb.KeyValue, with present: Mvccpb.KeyValue) -> Bool {
    isOverlapping || pair.value != present.value || (pair.lease != 0 && pair.lease != present.lease)
  }

  /// The step that copies `pair`, on condition that the keys are unchanged. Returns nil when there
  /// is nothing to do.
  private func step(
    _ pair: Mvccpb.KeyValue,
    _ present: Mvccpb.KeyValue?
  ) -> StepWriter.Step? {
    let isEqual = present?.value == pair.value && present?.lease == pair.lease
    if isEqual, !isMove { return nil }
    let key = target(pair.key)
    var step = StepWriter.Step(key: key, operations: [])
    step.conditions = [.isUnchanged(key, present?.modRevision ?? 0)]
    if !isEqual {
      step.operations.append(.put(.init(key: key, value: pair.value, lease: pair.lease)))
    }
    if isMove {
      step.conditions.append(.isUnchanged(pair.key, pair.modRevision))
      step.operations.append(.delete(pair.key))
    }
    return step
  }

  /// Repeats a step whose keys another client has changed, with their current values.
  private func retry(
    _ step: StepWriter.Step,
    _ writer: inout StepWriter,
    _ result: inout Result
  ) async throws {
    let key = source + step.key.dropFirst(destination.count)
    for _ in 0..<StepWriter.attemptsMax {
      // A key that was deleted meanwhile needs no copy.
      guard let pair = try await connection.range(Etcdserverpb.RangeRequest(key: key)).kvs.first
      else { return }
      let present = try await connection.range(Etcdserverpb.RangeRequest(key: step.key)).kvs.first
      if let present, !overwrites, conflicts(pair, with: present) {
        throw Occupied(count: 1, first: present.key)
      }
      guard let again = self.step(pair, present) else {
        result.equalCount += 1
        return
      }
      if try await writer.write([again]).isEmpty { return }
    }
    throw StepWriter.Contention(key: key)
  }
}

extension Etcdserverpb.Compare {
  /// Holds if the key was last changed at this revision; 0 for a key that does not exist.
  static func isUnchanged(_ key: [UInt8], _ modRevision: Int64) -> Etcdserverpb.Compare {
    var compare = Etcdserverpb.Compare()
    compare.key = key
    compare.result = .equal
    compare.target = .mod
    compare.targetUnion = .modRevision(modRevision)
    return compare
  }

  /// Holds if the key has no lease, or does not exist.
  static func hasNoLease(_ key: [UInt8]) -> Etcdserverpb.Compare {
    var compare = isUnchanged(key, 0)
    compare.target = .lease
    compare.targetUnion = .lease(0)
    return compare
  }

  /// Holds if the key exists.
  static func exists(_ key: [UInt8]) -> Etcdserverpb.Compare {
    var compare = isUnchanged(key, 0)
    compare.result = .greater
    return compare
  }
}
