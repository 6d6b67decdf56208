import MartletBase
import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer

/// The gateway's responses.
enum GatewayResponse {
  private static let json = (name: "content-type", value: "application/json")
  /// The content type of the call's gRPC response, which grpc-gateway passes on to its clients in this form.
  private static let ofCall = (name: "grpc-metadata-content-type", value: "application/grpc")

  static func message(_ body: [UInt8]) -> HTTPResponse {
    HTTPResponse(status: 200, headers: [json, ofCall], body: .bytes(body))
  }

  /// The JSON of a long message, written while the message arrives and as fast as the client reads it. If the
  /// call fails, the error follows on a line of its own, and the response is broken off.
  static func message(
    _ descriptor: MessageDescriptor,
    arriving message: ArrivingMessage,
    _ share: GatewayLoad.Share
  ) -> HTTPResponse {
    stream(
      .stream { output in
        defer { withExtendedLifetime(share) {} }
        var message = message
        var json = JSONPieceWriter(descriptor, length: message.length)
        var part: ArraySlice<UInt8>? = message.beginning
        while let bytes = part {
          var piece = ByteWriter(capacity: bytes.count / 3 * 4 + 1024)
          try json.append(bytes, to: &piece)
          if piece.count > 0 { try await output.write([UInt8](piece.bytes)) }
          do throws(RPCError) {
            part = try await message.next()?[...]
          } catch {
            try await output.write([UInt8(ascii: "\n")] + errorLine(error.status))
            throw error
          }
        }
        guard json.isComplete else { throw DecodeError.malformed }
      }
    )
  }

  static func stream(_ body: HTTPResponse.Body) -> HTTPResponse {
    HTTPResponse(status: 200, headers: [json, ofCall], body: body)
  }

  /// `{"error":..,"code":..,"message":..}`, where both texts are the status's message: clients of some
  /// releases read `error`, those of others `message`.
  static func error(_ status: RPCStatus) -> HTTPResponse {
    let message = JSONValue.string(status.message)
    let body: JSONValue = [
      "error": message, "code": .integer(status.code.rawValue), "message": message,
    ]
    var response = HTTPResponse(
      status: HTTPStatus.status(of: status.code),
      headers: [json],
      body: .bytes(body.encoded())
    )
    if status.code == .unauthenticated {
      response.headers.append(("www-authenticate", status.message))
    }
    return response
  }

  /// The response when a stream fails before its first message.
  static func streamError(_ status: RPCStatus) -> HTTPResponse {
    HTTPResponse(
      status: HTTPStatus.status(of: status.code),
      headers: [json],
      body: .bytes(errorLine(status))
    )
  }

  /// The last line of a stream that failed. `code` is what newer releases call `grpc_code`.
  static func errorLine(_ status: RPCStatus) -> [UInt8] {
    let httpCode = HTTPStatus.status(of: status.code)
    let code = JSONValue.integer(status.code.rawValue)
    let error: JSONValue = [
      "code": code, "grpc_code": code, "http_code": .integer(httpCode),
      "message": .string(status.message),
      "http_status": .string(HTTPStatusPhrase.phrase(of: httpCode)),
    ]
    return JSONValue.object([("error", error)]).encoded() + [UInt8(ascii: "\n")]
  }
}
