package import MartletBase
package import MartletClient
package import MartletProto
import MartletRPC

/// Why a time cannot be converted to a revision.
package enum RevisionTimeError: Error, CustomStringConvertible {
  /// The server is etcd, which has no History service.
  case unsupported
  /// `earliest` is `.unknown` when no revision has a time.
  case beforeHistory(Timestamp, earliest: Timestamp)
  /// The changes next to the time were recorded with a wrong clock.
  case unreliable(reason: String)

  package var description: String {
    switch self {
    case .unsupported:
      "the server does not record the times of revisions, which requires Martlet; specify a revision instead"
    case .beforeHistory(let time, .unknown):
      "the history does not reach back to \(time): no revision that the store keeps has a time"
    case .beforeHistory(let time, let earliest):
      "the history does not reach back to \(time): it begins at \(earliest)"
        + (earliest > .now ? ", which is in the future; select a revision with --rev instead" : "")
    case .unreliable(let reason): reason
    }
  }
}

extension Connection {
  /// The most changes, and the most bytes of their keys, in one request.
  private static let describedMax = (count: 500, bytes: 256 << 10)

  /// How far a leader's clock may be ahead of this machine's.
  private static let skewMillisecondsMax: Int64 = 60_000

  /// The revision that was the newest at `time`. Throws `RevisionTimeError` or `ClientError`.
  package func revision(at time: Timestamp, isSerializable: Bool = false) async throws -> Int64 {
    let found = try await lookUp(time, isSerializable: isSerializable)
    guard found.revision < found.header?.revision ?? 0 else { return found.revision }
    // A server whose own clock is ahead cannot know that.
    let soon = Timestamp(milliseconds: Timestamp.now.milliseconds + Self.skewMillisecondsMax)
    let latest: Martletpb.RevisionAtResponse
    do {
      latest = try await lookUp(max(soon, time), isSerializable: isSerializable)
    } catch RevisionTimeError.unreliable {
      // The server knows of the wrong clock, and has accepted `time`.
      return found.revision
    }
    if latest.revision == found.revision, latest.revision < latest.header?.revision ?? 0 {
      throw RevisionTimeError.unreliable(
        reason:
          "the changes after revision \(found.revision) have times in the future, because a leader's "
          + "clock or this machine's is wrong, so the state at \(time) is unknown; select a revision with "
          + "--rev instead"
      )
    }
    return found.revision
  }

  private func lookUp(
    _ time: Timestamp,
    isSerializable: Bool
  ) async throws -> Martletpb.RevisionAtResponse {
    let request = Martletpb.RevisionAtRequest(time: time.milliseconds, serializable: isSerializable)
    let response: Martletpb.RevisionAtResponse
    do throws(ClientError) {
      response = try await call("History/RevisionAt", request, isRead: true)
    } catch {
      if error.isUnimplemented { throw RevisionTimeError.unsupported }
      if error.kind == .unreliableTimes {
        throw RevisionTimeError.unreliable(
          reason: String(error.message.trimmingPrefix("martlet: "))
        )
      }
      throw error
    }
    guard response.revision > 0 else {
      let earliest = Timestamp(milliseconds: response.earliestTime)
      throw RevisionTimeError.beforeHistory(time, earliest: earliest)
    }
    return response
  }

  /// The revision before the first one that has a time, given the `earliest` of `RevisionTimeError.beforeHistory`. Nil
  /// if it is compacted or cannot be determined, which requires permission to read all keys.
  package func lastUntimedRevision(before earliest: Timestamp) async -> Int64? {
    do {
      guard earliest != .unknown else {
        return try await range(.init(key: [0])).header?.revision
      }
      let oldest = try await oldestRevision(reading: [0])
      // Several revisions can have the earliest time, but usually only one has.
      var low = oldest
      var high = try await revision(at: earliest)
      var middle = high - 1
      while low < high {
        if try await hasTime(middle) { high = middle } else { low = middle + 1 }
        middle = low + (high - low) / 2
      }
      return high > oldest ? high - 1 : nil
    } catch {
      return nil
    }
  }

  private func hasTime(_ revision: Int64) async throws -> Bool {
    var key: [UInt8]?
    try await forEachEvent([.all], revision...revision) { key = $0.key }
    guard let key else { return false }
    return try await origins(of: [.init(key: key, revision: revision)]).contains { $0.time != 0 }
  }

  /// When and by whom each change was made. The time is 0 where that is unknown, as with etcd.
  package func origins(
    of changes: [Martletpb.KeyChange]
  ) async throws(ClientError) -> [Martletpb.ChangeOrigin] {
    do {
      return try await origins(
        of: changes,
        countMax: Self.describedMax.count,
        keyBytesMax: Self.describedMax.bytes
      )
    } catch {
      guard error.isUnimplemented else { throw error }
      return Array(repeating: .init(), count: changes.count)
    }
  }
}
