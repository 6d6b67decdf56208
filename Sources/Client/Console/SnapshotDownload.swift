import MartletClient
import MartletRPC

/// `/snapshot`: a member's database as a file. The browser fetches it by itself, with a ticket instead of the
/// token, because a page would have to hold the whole file in memory.
enum SnapshotDownload {
  static func respond(
    to request: HTTPRequest,
    _ store: ConsoleStore,
    _ session: ConsoleSession
  ) -> HTTPResponse {
    guard request.method == "GET", session.takeTicket(request.query) else {
      return ConsoleHandler.failure(401, "this download link is invalid or has already been used")
    }
    let client = store.client
    return HTTPResponse(
      status: 200,
      headers: [
        ("content-type", "application/octet-stream"),
        ("content-disposition", "attachment; filename=\"snapshot.db\""),
      ],
      body: .stream { writer in
        for try await piece in client.maintenance.snapshot() { try await writer.write(piece.bytes) }
      }
    )
  }
}
