package import MartletClient
import MartletProto
import MartletRPC

/// Carries out many changes in few transactions.
///
/// Each step happens as a whole or not at all, and only if its conditions hold. A transaction has as many steps
/// as the server allows.
struct StepWriter {
  struct Step: Sendable {
    /// The key that messages name.
    let key: [UInt8]
    var conditions: [Etcdserverpb.Compare] = []
    var operations: [Etcdserverpb.RequestOp]

    /// The size of the keys and values that are written.
    var contentBytes: Int {
      operations.reduce(0) { sum, operation in
        guard case .requestPut(let put) = operation.request else { return sum + key.count }
        return sum + put.key.count + put.value.count
      }
    }
  }

  /// The conditions of a step failed in each of `attemptsMax` attempts.
  struct Contention: Error, CustomStringConvertible {
    let key: [UInt8]

    var description: String {
      "\(KeyText.quoted(key)) was changed by another client during every attempt"
    }
  }

  /// The maximum number of attempts at a step whose keys other clients change.
  static let attemptsMax = 10

  let connection: Connection
  /// The steps that were carried out.
  private(set) var doneCount = 0

  /// The most operations and bytes of one transaction. Servers allow at least this much unless they are
  /// configured otherwise; then the writer tries less.
  private var operationsMax = StepWriter.defaultOperationsMax
  static let defaultOperationsMax: Int = 128
  static let bytesMax = 1 << 20
  /// Whether the steps of a transaction fail together. It is then split only if it is too large.
  private let keepsTogether: Bool

  init(_ connection: Connection, keepsTogether: Bool = false) {
    self.connection = connection.waitingForRate
    self.keepsTogether = keepsTogether
  }

  /// Carries out the steps in their order. Returns those whose conditions did not hold. Throws
  /// `RejectedWrite`, and `ClientError` when the outcome of the last steps is unknown.
  mutating func write(_ steps: [Step]) async throws -> [Step] {
    var unmet: [Step] = []
    var rest = steps[...]
    while let first = rest.first {
      var count = 1
      var operations = Self.size(first)
      var bytes = first.contentBytes
      for step in rest.dropFirst() {
        operations += Self.size(step)
        bytes += step.contentBytes
        if operations > operationsMax || bytes > Self.bytesMax { break }
        count += 1
      }
      unmet += try await commit(rest.prefix(count))
      rest = rest.dropFirst(count)
    }
    return unmet
  }

  private static func size(_ step: Step) -> Int {
    max(step.conditions.count, step.operations.count)
  }

  /// Carries out the steps in one transaction, or in smaller ones if that is rejected, so that in
  /// the end only the steps at fault are left.
  private mutating func commit(_ steps: ArraySlice<Step>) async throws -> [Step] {
    let request = Etcdserverpb.TxnRequest(
      compare: steps.flatMap(\.conditions),
      success: steps.flatMap(\.operations),
      failure: []
    )
    do throws(ClientError) {
      let response = try await connection.txn(request)
      if response.succeeded {
        doneCount += steps.count
        return []
      }
      if steps.count == 1 || keepsTogether { return Array(steps) }
    } catch {
      guard error.outcome == .refused || error.isTooLarge else { throw error }
      // The key has expired with its lease.
      if steps.count == 1 || keepsTogether, error.code == .leaseNotFound { return Array(steps) }
      if steps.count == 1, let step = steps.first {
        throw RejectedWrite(key: step.key, bytes: step.contentBytes, error: error)
      }
      if error.code == .tooManyOperations {
        operationsMax = max(1, operationsMax / 2)
      } else if keepsTogether, !error.isTooLarge {
        throw error
      }
    }
    let middle = steps.startIndex + steps.count / 2
    return try await commit(steps[..<middle]) + (try await commit(steps[middle...]))
  }
}

/// The server rejected the write of a key. All earlier writes were applied, and no later one.
package struct RejectedWrite: Error, CustomStringConvertible {
  package let key: [UInt8]
  /// The size of the keys and values in the write.
  package let bytes: Int
  package let error: ClientError

  package var description: String { "\(KeyText.quoted(key)): \(error)" }
}

extension ClientError {
  /// Whether the request exceeds the server's size limit. gRPC rejects the largest ones with its own message.
  package var isTooLarge: Bool {
    code == .requestTooLarge || kind == .messageTooLarge
  }
}
