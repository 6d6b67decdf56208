import MartletProto
import MartletRPC
import MartletRPCServer

/// Sends the responses of a streaming call to an HTTP client. When this object is released, the call and the
/// task that sends its requests are cancelled.
final class GatewayStream: Sendable {
  private let descriptor: MessageDescriptor
  private let responses: ResponseStream<RawMessage>
  private let sender: Task<Void, Never>?
  private let share: GatewayLoad.Share

  init(
    _ descriptor: MessageDescriptor,
    _ responses: ResponseStream<RawMessage>,
    _ sender: Task<Void, Never>?,
    _ share: GatewayLoad.Share
  ) {
    self.descriptor = descriptor
    self.responses = responses
    self.sender = sender
    self.share = share
  }

  deinit {
    sender?.cancel()
    responses.cancel()
  }

  /// Waits for the first message, because the HTTP status depends on whether there is one.
  func response() async -> HTTPResponse {
    do {
      var lines = StreamLines(responses, of: descriptor)
      guard let first = try await lines.next() else { return GatewayResponse.stream(.bytes([])) }
      return GatewayResponse.stream(
        .stream { [lines] writer in
          try await writer.write(first)
          try await self.write(lines, to: writer)
        }
      )
    } catch {
      return GatewayResponse.streamError(JSONGatewayHandler.status(error))
    }
  }

  /// Throws when the client is gone, and to break the response off when the call has failed within a line.
  private func write(_ lines: StreamLines, to writer: any HTTPBodyWriter) async throws {
    defer { withExtendedLifetime(self) {} }
    var lines = lines
    while true {
      let text: [UInt8]?
      do {
        text = try await lines.next()
      } catch {
        let line: [UInt8] = GatewayResponse.errorLine(JSONGatewayHandler.status(error))
        guard lines.isWithinLine else { return try await writer.write(line) }
        try await writer.write([UInt8(ascii: "\n")] + line)
        throw error
      }
      guard let text else { return }
      if !text.isEmpty { try await writer.write(text) }
    }
  }
}
