import FoundationEssentials
import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// The page's calls that act on all keys of a folder.
enum FolderMethods {
  static func all(_ store: ConsoleStore, _ session: ConsoleSession) -> [String: ConsoleMethod] {
    let connection = store.connection
    return [
      "folder": .call { (request: FolderRequest) in
        let response = try await count(request.prefix, connection)
        return ["count": .integer(response.count), "revision": .integer(response.revision)]
      },
      "export": .call { (request: FolderRequest) in
        // The page can explain a failure of this call, but not one of the download.
        _ = try await count(request.prefix, connection)
        return [
          "ticket": .string(session.makeTicket(for: .export(prefix: [UInt8](request.prefix))))
        ]
      },
      "deleteFolder": .call(changes: true) { (request: DeleteRequest) in
        try await delete(request, connection)
      },
    ]
  }

  struct FolderRequest: Decodable, Sendable {
    var prefix: Data
  }

  struct DeleteRequest: Decodable, Sendable {
    var prefix: Data
    /// The revision at which the keys were counted for the confirmation.
    var revision: Int64
  }

  private static func count(
    _ prefix: Data,
    _ connection: Connection
  ) async throws -> Etcdserverpb.RangeResponse {
    var request = Etcdserverpb.RangeRequest.prefix([UInt8](prefix))
    request.countOnly = true
    return try await connection.range(request)
  }

  /// Deletes all keys in one transaction, unless one of them was created after the user saw their number.
  private static func delete(
    _ request: DeleteRequest,
    _ connection: Connection
  ) async throws -> JSONValue {
    guard !request.prefix.isEmpty else {
      throw ConsoleFailure(400, "The prefix must not be empty.")
    }
    guard (1..<Int64.max).contains(request.revision) else {
      throw ConsoleFailure(400, "The revision is out of range.")
    }
    let range = Etcdserverpb.RangeRequest.prefix([UInt8](request.prefix))
    var isUnchanged = Etcdserverpb.Compare()
    isUnchanged.key = range.key
    isUnchanged.rangeEnd = range.rangeEnd
    isUnchanged.target = .create
    isUnchanged.result = .less
    isUnchanged.targetUnion = .createRevision(request.revision + 1)
    let deletion = Etcdserverpb.DeleteRangeRequest(key: range.key, rangeEnd: range.rangeEnd)
    let response = try await connection.txn(
      .init(compare: [isUnchanged], success: [.init(request: .requestDeleteRange(deletion))])
    )
    guard case .responseDeleteRange(let result) = response.responses.first?.response else {
      throw ConsoleFailure(
        409,
        "Another client has added keys to this folder. Nothing was deleted."
      )
    }
    return [
      "count": .integer(result.deleted), "revision": .integer(response.header?.revision ?? 0),
    ]
  }
}
