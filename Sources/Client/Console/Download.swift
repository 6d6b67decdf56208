import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletRPCServer

/// A file that the browser fetches by itself, with a ticket instead of the token, because a page would have to hold
/// all of it in memory.
enum Download: Equatable, Sendable {
  /// A member's database.
  case snapshot
  /// The keys of a folder, as `martletctl export` writes them.
  case export(prefix: [UInt8])

  static let paths: Set = ["/snapshot", "/export"]
  private static let nameBytesMax = 100

  static func respond(
    to request: HTTPRequest,
    _ store: ConsoleStore,
    _ session: ConsoleSession
  ) -> HTTPResponse {
    guard request.method == "GET", let download = session.takeTicket(request.query) else {
      return ConsoleHandler.failure(401, "this download link is invalid or has already been used")
    }
    return HTTPResponse(
      status: 200,
      headers: [
        ("content-type", "application/octet-stream"),
        ("content-disposition", "attachment; filename=\"\(download.fileName)\""),
      ],
      body: .stream { writer in
        switch download {
        case .snapshot:
          for try await piece in store.client.maintenance.snapshot() {
            try await writer.write(piece.bytes)
          }
        case .export(let prefix):
          try await export(prefix, store.connection.waitingForRate, to: writer)
        }
      }
    )
  }

  /// Only letters and digits of the prefix are used, because the name is part of a header.
  private var fileName: String {
    guard case .export(let prefix) = self else { return "snapshot.db" }
    let words = prefix.suffix(Self.nameBytesMax).split { byte in
      !(0x61...0x7a).contains(byte | 0x20) && !(0x30...0x39).contains(byte)
    }
    let name = words.map { String(decoding: $0, as: UTF8.self) }.joined(separator: "-")
    return "\(name.isEmpty ? "keys" : name).json"
  }

  private static func export(
    _ prefix: [UInt8],
    _ connection: Connection,
    to writer: any HTTPBodyWriter
  ) async throws {
    var leases = LeaseLookup(connection)
    var isEmpty = true
    for try await page in KeyPages<Etcdserverpb.RangeResponse>(connection, prefix: prefix) {
      var text: [UInt8] = []
      for entry in try await KeyEntry.exporting(page.kvs, leases: &leases) {
        text += (isEmpty ? "[\n" : ",\n").utf8
        text += entry.json.encoded(asText: true)
        isEmpty = false
      }
      if !text.isEmpty { try await writer.write(text) }
    }
    try await writer.write(Array((isEmpty ? "[]\n" : "\n]\n").utf8))
  }
}
