import MartletBase
import MartletFlags
import MartletKeyTools

/// A point in a store's history, as a revision or as a time.
enum HistoryPoint: Equatable, Sendable {
  /// 0 is the current revision.
  case revision(Int64)
  case time(Timestamp)

  /// The revision for a read of the state at this point.
  func revision(_ connection: Connection, isSerializable: Bool = false) async throws -> Int64 {
    try await revision(connection, isSerializable: isSerializable, offset: 0)
  }

  /// The revision at which a watch starts: the given one, or the first after the given time.
  func startRevision(_ connection: Connection) async throws -> Int64 {
    try await revision(connection, isSerializable: false, offset: 1)
  }

  /// `offset` is added to the revision of a time.
  private func revision(
    _ connection: Connection,
    isSerializable: Bool,
    offset: Int64
  ) async throws -> Int64 {
    switch self {
    case .revision(let revision): return revision
    case .time(let time):
      do {
        return try await connection.revision(at: time, isSerializable: isSerializable) + offset
      } catch let error as RevisionTimeError {
        guard case .beforeHistory(_, let earliest) = error else { throw error }
        var failure = Failure(any: error)
        if let untimed = await connection.lastUntimedRevision(before: earliest) {
          let effect = offset == 0 ? "is" : "starts after"
          failure = failure.adding(
            "--rev \(untimed + offset) \(effect) the last revision without a time"
          )
        }
        throw failure.adding(
          "with --from URL, undo and martletutl backup get read earlier states from a backup"
        )
      }
    }
  }
}

/// A flag that takes a revision, and its alternative that takes a time.
struct HistoryPointFlags: Sendable {
  let revision: Flag
  let time: Flag

  /// `--rev` and `--at` of a command that reads keys.
  static let reading = HistoryPointFlags(
    revision: "Revision to read; 0 is the current revision",
    time: "Read the state at this time"
  )

  /// The arguments are help texts, except for `prefix`, which precedes the names `rev` and `at`.
  init(prefix: String = "", revision: String, time: String) {
    self.revision = Flag(prefix + "rev", .integer, "0", revision)
    self.time = Flag(prefix + "at", .string, "", "\(time): \(PointInTime.examples)")
  }

  var all: [Flag] { [time, revision] }

  func isSet(in values: FlagValues) -> Bool { all.contains { values.isSet($0.name) } }

  /// Throws `Failure` for an invalid time, and when both flags are given.
  func point(in values: FlagValues) throws -> HistoryPoint {
    guard values.isSet(time.name) else { return .revision(values.integer(revision.name)) }
    guard !values.isSet(revision.name) else {
      throw Failure.badArguments("--\(time.name) and --\(revision.name) cannot be used together")
    }
    do throws(PointInTime.Failure) {
      let now = Timestamp.now.milliseconds
      return .time(Timestamp(milliseconds: try PointInTime.parse(values[time.name], now: now)))
    } catch {
      throw Failure.badArguments("--\(time.name) \(GoText.quoted(values[time.name])): \(error)")
    }
  }
}
