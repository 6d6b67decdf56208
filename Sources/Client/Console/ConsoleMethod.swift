import FoundationEssentials
import MartletBase
import MartletClient
import MartletHealth
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletRPCServer

/// The store that the page's calls operate on.
struct ConsoleStore: Sendable {
  var connection: Connection
  let cluster: ClusterMonitor
  let survey: ClusterSurvey
  /// The user whose permissions the console has; empty when there is none.
  let user: String
  let isReadOnly: Bool
  let decoder: ValueDecoder

  var client: Client { connection.client }
  /// The page may then show stale data, on which no change must be based.
  var hasReadStandby: Bool { connection.standbyReads?.hasReadStandby ?? false }

  /// A connection that omits the keys of the prefix that the user may not read. Permissions can change, so it serves one call.
  func view(of prefix: Data) async throws -> Connection {
    try await connection.narrowed(to: user, in: .prefix([UInt8](prefix)))
  }
}

/// One call of the page.
struct ConsoleMethod: Sendable {
  /// Whether it changes something, which `--read-only` forbids.
  let changes: Bool
  /// Takes the JSON of the request.
  let run: @Sendable ([UInt8]) async throws -> HTTPResponse

  /// A call with one answer.
  static func call<Request: Decodable & Sendable>(
    changes: Bool = false,
    _ work: @escaping @Sendable (Request) async throws -> JSONValue
  ) -> ConsoleMethod {
    ConsoleMethod(changes: changes) { body in
      ConsoleHandler.json(try await work(decode(body)))
    }
  }

  /// A call that answers with lines of JSON, as long as it takes or the browser listens. A failure is the last
  /// line.
  static func stream<Request: Decodable & Sendable>(
    changes: Bool = false,
    _ work: @escaping @Sendable (Request, JSONLines) async throws -> Void
  ) -> ConsoleMethod {
    ConsoleMethod(changes: changes) { body in
      let request: Request = try decode(body)
      return HTTPResponse(
        status: 200,
        headers: [("content-type", "application/x-ndjson")],
        body: .stream { writer in
          let lines = JSONLines(writer: writer)
          do {
            try await work(request, lines)
          } catch let error as ClientError {
            try await lines.send(ConsoleFailure(any: error).json)
          } catch let error as ConsoleFailure {
            try await lines.send(error.json)
          }
        }
      )
    }
  }

  private static func decode<Request: Decodable>(_ body: [UInt8]) throws -> Request {
    try JSONDecoder().decode(Request.self, from: Data(body))
  }
}

/// Writes JSON values, one a line.
struct JSONLines: Sendable {
  let writer: any HTTPBodyWriter

  /// Waits until the browser has taken enough of what went before.
  func send(_ value: JSONValue) async throws {
    try await writer.write(value.encoded() + [UInt8(ascii: "\n")])
  }
}

/// A request without fields.
struct NoFields: Decodable, Sendable {}

/// All calls by their names.
enum ConsoleMethods {
  static func all(_ store: ConsoleStore, _ session: ConsoleSession) -> [String: ConsoleMethod] {
    var writing = store
    writing.connection = Connection(client: store.client, timeout: store.connection.timeout)
    return table(store, session).merging(table(writing, session)) { $0.changes ? $1 : $0 }
  }

  /// How long the page's start waits to learn whether the endpoint is a standby.
  private static let probeTimeout = Duration.seconds(1)

  private static func isReadOnly(_ store: ConsoleStore) async -> Bool {
    if store.isReadOnly { return true }
    let reads = store.connection.standbyReads
    let probe = Connection(client: store.client, timeout: probeTimeout, standbyReads: reads)
    _ = try? await probe.range(.init(key: [0]))
    return store.hasReadStandby
  }

  private static func table(
    _ store: ConsoleStore,
    _ session: ConsoleSession
  ) -> [String: ConsoleMethod] {
    var methods = KeyMethods.all(store)
    let groups = [
      ClusterMethods.all(store), LeaseMethods.all(store), UserMethods.all(store),
      UndoMethods(store).all, FolderMethods.all(store, session), LoadMethods.all(store),
      BackupMethods.all(store), CredentialMethods.all(store), LimitMethods.all(store),
      SettingMethods.all(store),
    ]
    for more in groups {
      methods.merge(more) { _, _ in preconditionFailure("two calls have one name") }
    }
    methods["about"] = .call { (_: NoFields) in
      .object([
        ("user", .string(store.user)), ("isReadOnly", .bool(await isReadOnly(store))),
        ("version", .string(Release.martlet)),
        ("endpoints", .array(store.client.endpoints.map { .string($0) })),
      ])
    }
    methods["snapshot"] = .call { (_: NoFields) in
      .object([("ticket", .string(session.makeTicket(for: .snapshot)))])
    }
    return methods
  }
}
