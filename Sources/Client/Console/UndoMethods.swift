import FoundationEssentials
import MartletBase
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto
import Synchronization

/// The page's calls that return a folder to an earlier state: a preview, and the application of exactly that preview.
final class UndoMethods: Sendable {
  private struct Previews {
    var lastID = 0
    /// The plans that were shown and not applied, the oldest first.
    var plans: [(id: Int, plan: UndoPlan)] = []
  }

  private let connection: Connection
  private let previews = Mutex(Previews())

  private static let previewsMax = 4
  /// The most keys that are listed for each action, and as not written.
  private static let listedMax = 100
  private static let valueBytesMax = 80
  private static let keysPerProgress = 1000

  init(_ store: ConsoleStore) {
    connection = store.connection.waitingForRate
  }

  var all: [String: ConsoleMethod] {
    [
      "undoOptions": .call { [self] (_: NoFields) in
        ["hasTimes": .bool(try await connection.recordsTimes())]
      },
      "undoChanges": .call { [self] (request: ChangesRequest) in
        try await RecentChanges.read(
          Self.scope(request.prefix),
          isExhaustive: request.isExhaustive ?? false,
          connection
        ).json(connection)
      },
      "undoPreview": .call(changes: true) { [self] (request: PreviewRequest) in
        try await preview(request)
      },
      "undo": .stream(changes: true) { [self] (request: ApplyRequest, lines) in
        try await apply(request, lines)
      },
    ]
  }

  struct ChangesRequest: Decodable, Sendable {
    var prefix: Data
    var isExhaustive: Bool?
  }

  struct PreviewRequest: Decodable, Sendable {
    var prefix: Data
    /// Either a revision, or a time as `--at` takes it.
    var revision: Int64?
    var time: String?
    var isDeletedOnly: Bool?
  }

  struct ApplyRequest: Decodable, Sendable {
    /// The ID of a preview.
    var id: Int
  }

  // MARK: Preview

  private func preview(_ request: PreviewRequest) async throws -> JSONValue {
    let time = try Self.time(of: request)
    var changes: [JSONValue] = []
    var listed = UndoCounts()
    let plan: UndoPlan
    do {
      var revision = request.revision ?? 0
      if let time { revision = try await connection.revision(at: time) }
      let undo = KeyUndo(
        connection,
        try Self.scope(request.prefix),
        to: .history(revision: revision),
        isDeletedOnly: request.isDeletedOnly ?? false
      )
      plan = try await undo.plan(report: { change in
        listed[change.action] += 1
        if listed[change.action] <= Self.listedMax { changes.append(Self.json(change)) }
      })
    } catch KeyUndo.Failure.compacted(let revision) {
      throw Self.beyondHistory("Revision \(revision) has been compacted.")
    } catch let error as RevisionTimeError {
      guard case .beforeHistory(_, let earliest) = error else {
        throw ConsoleFailure(409, Self.sentence(error))
      }
      let untimed = await connection.lastUntimedRevision(before: earliest)
      let hint = untimed.map { " Revision \($0) is the last one without a time." }
      throw Self.beyondHistory(Self.sentence(error) + (hint ?? ""))
    } catch let error as KeyUndo.Failure {
      throw ConsoleFailure(409, Self.sentence(error))
    }
    return [
      "id": .integer(keep(plan)), "revision": .integer(plan.targetRevision),
      "time": time.map { .integer($0.milliseconds) }, "changes": .array(changes),
      "counts": plan.counts.json, "omitsV2Keys": .bool(plan.omitsV2Keys),
      "suggestedRevision": plan.suggestedRevision.map { .integer($0) },
      "suggestedPrefix": plan.suggestedPrefix.map { .string(KeyText.quoted($0)) },
    ]
  }

  private static func scope(_ prefix: Data) throws -> UndoScope {
    do {
      return try UndoScope(prefix: [UInt8](prefix))
    } catch {
      throw ConsoleFailure(400, sentence(error))
    }
  }

  /// Returns nil when the request has a valid revision instead.
  private static func time(of request: PreviewRequest) throws -> Timestamp? {
    guard (request.time == nil) != (request.revision == nil) else {
      throw ConsoleFailure(400, "Specify either a time or a revision.")
    }
    guard let text = request.time else {
      guard request.revision ?? 0 > 0 else {
        throw ConsoleFailure(400, "The revision must be at least 1.")
      }
      return nil
    }
    do throws(PointInTime.Failure) {
      return Timestamp(milliseconds: try PointInTime.parse(text, now: Timestamp.now.milliseconds))
    } catch {
      throw ConsoleFailure(400, "Invalid time: \(error).")
    }
  }

  private static func beyondHistory(_ message: String) -> ConsoleFailure {
    ConsoleFailure(409, message, detail: "Use martletctl undo --from URL to read a backup.")
  }

  private static func sentence(_ error: any Error) -> String {
    let text = "\(error)."
    return text.prefix(1).uppercased() + text.dropFirst()
  }

  private func keep(_ plan: UndoPlan) -> Int {
    previews.withLock { previews in
      previews.lastID += 1
      previews.plans = previews.plans.suffix(Self.previewsMax - 1) + [(previews.lastID, plan)]
      return previews.lastID
    }
  }

  private static func json(_ change: UndoChange) -> JSONValue {
    func side(_ pair: Mvccpb.KeyValue) -> JSONValue {
      [
        "value": .bytes(Array(pair.value.prefix(valueBytesMax))),
        "bytes": .integer(pair.value.count), "hasLease": .bool(pair.lease != 0),
        "summary": ValueDecoder.summary(of: pair.value).map { .string($0) },
      ]
    }
    return [
      "action": .string(change.action.rawValue), "key": .bytes(change.key),
      "current": change.current.map(side), "target": change.target.map(side),
      "reason": change.obstacle.map { .string($0.description) },
    ]
  }

  // MARK: Application

  /// Sends lines with the progress, and then one with the result.
  private func apply(_ request: ApplyRequest, _ lines: JSONLines) async throws {
    let plan = previews.withLock { previews in
      previews.plans.firstIndex { $0.id == request.id }.map { previews.plans.remove(at: $0).plan }
    }
    guard let plan else {
      throw ConsoleFailure(409, "This preview is no longer available. Preview the changes again.")
    }
    var writer = UndoWriter(connection, plan)
    var omitted: [JSONValue] = []
    var reported = 0
    var unsaved: InputError?
    do {
      try await writer.run { event in
        switch event {
        case .omitted(let key, let obstacle):
          guard omitted.count < Self.listedMax else { return }
          omitted.append(["key": .bytes(key), "reason": .string(obstacle.description)])
        case .progress(let done):
          guard done - reported >= Self.keysPerProgress else { return }
          reported = done
          try await lines.send(["done": .integer(done)])
        case .unsaved(let error): unsaved = error
        }
      }
    } catch {
      var failure = ConsoleFailure(any: error)
      failure.message +=
        " \(writer.counts.changed) of \(plan.counts.changed) keys were changed."
        + " To continue, undo to revision \(plan.targetRevision) again."
      if let unsaved {
        failure.message += " If it has been compacted, that needs a backup: \(unsaved)."
      }
      throw failure
    }
    try await lines.send([
      "counts": writer.counts.json, "omitted": .array(omitted),
      "baseRevision": .integer(plan.baseRevision),
    ])
  }
}
