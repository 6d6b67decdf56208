/// The kind of a request. A transaction is a write if any branch puts, otherwise a delete if any
/// branch deletes, and otherwise a read.
@usableFromInline
package enum RequestKind: UInt8, Sendable {
  /// Reads keys, leases or the cluster's status.
  case read
  /// Creates a watch.
  case watch
  case write
  /// Only removes keys or leases.
  case delete
  /// Renews a lease, or the TTL of a v2 key.
  case renewal
  case administrative
  case login

  package var name: StaticString {
    switch self {
    case .read: "read"
    case .watch: "watch"
    case .write: "write"
    case .delete: "delete"
    case .renewal: "renewal"
    case .administrative: "administrative"
    case .login: "login"
    }
  }
}

/// A method of any API, as interceptors see it. Instances live as long as the server.
package final class RequestMethod: Sendable {
  /// Adds the key ranges and attributes of an encoded message, which may be malformed, to a request.
  package typealias Describer = @Sendable (UnsafeRawBufferPointer, ClientRequest) -> Void

  /// For example `KV/Put`, `Lock/Lock` or `v2/keys/PUT`.
  package let name: String
  /// `name` in UTF-8.
  package let nameBytes: [UInt8]
  /// The path of a gRPC method; `name` for others.
  package let path: String
  /// The kind of its requests, unless `describeRequest` sets another.
  package let kind: RequestKind
  /// Whether a long duration is normal, as for a lock or a stream.
  package let isLongLived: Bool
  package let describeRequest: Describer?
  /// Gets the beginning of the first response message, if an interceptor `needsResponses`.
  let describeResponse: Describer?

  package init(
    name: String,
    path: String? = nil,
    kind: RequestKind,
    isLongLived: Bool = false,
    describeRequest: Describer? = nil,
    describeResponse: Describer? = nil
  ) {
    self.name = name
    nameBytes = Array(name.utf8)
    self.path = path ?? name
    self.kind = kind
    self.isLongLived = isLongLived
    self.describeRequest = describeRequest
    self.describeResponse = describeResponse
  }

  static let unknown = RequestMethod(name: "unknown", kind: .read)
}

/// A part of a request's duration.
package enum RequestPhase: UInt8, Sendable, CaseIterable {
  /// From the first header to the end of the request message.
  case receive
  /// Waiting for a token's login to be applied, or for a password to be checked.
  case authenticate
  /// Work that belongs to no other phase, such as reading the store.
  case process
  /// Waiting until a write is committed and applied.
  case consensus
  /// Waiting for the confirmation that a read is linearizable.
  case readIndex
  /// Producing and sending a long response at the client's pace.
  case send

  package var name: String {
    switch self {
    case .receive: "receive"
    case .authenticate: "authenticate"
    case .process: "process"
    case .consensus: "consensus"
    case .readIndex: "read index"
    case .send: "send"
    }
  }
}
