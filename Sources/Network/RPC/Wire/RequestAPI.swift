/// The API by which a request arrived.
@usableFromInline
package enum RequestAPI: UInt8, Sendable {
  case grpc
  case json
  case v2

  package var name: StaticString {
    switch self {
    case .grpc: "grpc"
    case .json: "json"
    case .v2: "v2"
    }
  }
}
