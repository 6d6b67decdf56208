import MartletBase
import MartletJSON
import MartletRPC
import MartletRPCServer

/// An error of the keys API as its clients know it: a number, the text that goes with it, and what was wrong.
struct KeysError: Error, Hashable, Sendable {
  enum Code: Int, Sendable {
    case keyNotFound = 100
    case compareFailed = 101
    case notFile = 102
    case notDirectory = 104
    case exists = 105
    case rootIsReadOnly = 107
    case directoryNotEmpty = 108
    case unauthorized = 110
    case previousValueRequired = 201
    case ttlNotNumber = 202
    case indexNotNumber = 203
    case invalidField = 209
    case invalidForm = 210
    case refreshValue = 211
    case refreshTTLRequired = 212
    case raftInternal = 300
    case eventCleared = 401

    var message: StaticString {
      switch self {
      case .keyNotFound: "Key not found"
      case .compareFailed: "Compare failed"
      case .notFile: "Not a file"
      case .notDirectory: "Not a directory"
      case .exists: "Key already exists"
      case .rootIsReadOnly: "Root is read only"
      case .directoryNotEmpty: "Directory not empty"
      case .unauthorized: "The request requires user authentication"
      case .previousValueRequired: "PrevValue is Required in POST form"
      case .ttlNotNumber: "The given TTL in POST form is not a number"
      case .indexNotNumber: "The given index in POST form is not a number"
      case .invalidField: "Invalid field"
      case .invalidForm: "Invalid POST form"
      case .refreshValue: "Value provided on refresh"
      case .refreshTTLRequired: "A TTL must be provided on refresh"
      case .raftInternal: "Raft Internal Error"
      case .eventCleared: "The event in requested index is outdated and cleared"
      }
    }

    var httpStatus: Int {
      switch self {
      case .keyNotFound: 404
      case .notFile, .directoryNotEmpty: 403
      case .unauthorized: 401
      case .compareFailed, .exists: 412
      case .raftInternal: 500
      default: 400
      }
    }
  }

  var code: Code
  /// Mostly the path of the node that is in the way.
  var cause: [UInt8]
  /// The store's index; 0 when the store was not asked.
  var index: Int64
  /// The request may have been carried out, in part or as a whole. False when it certainly was not.
  var mayBeDone = false
  /// The member rejected the request for lack of space or capacity.
  var isResourceExhausted = false
  /// The request exceeds a limit of its user or prefix.
  var isOverLimit = false

  init(_ code: Code, _ cause: [UInt8], index: Int64 = 0) {
    self.code = code
    self.cause = cause
    self.index = index
  }

  init(_ code: Code, _ cause: String, index: Int64 = 0) {
    self.init(code, Array(cause.utf8), index: index)
  }

  /// Converts the error of a call to the member's own services.
  init(_ error: RPCError) {
    self.init(.raftInternal, error.status.message)
    mayBeDone = error.mayHaveBeenProcessed && !Self.refusals.contains(error.code)
    isResourceExhausted = error.code == .resourceExhausted
    isOverLimit = error.status.kind?.isOverLimit == true
  }

  /// For a request that an interceptor has rejected.
  init(rejection: RPCStatus) {
    self.init(.raftInternal, rejection.message)
    isResourceExhausted = rejection.code == .resourceExhausted
    isOverLimit = isResourceExhausted
  }

  /// With these codes the services refuse a request before it changes anything.
  private static let refusals: Set<RPCCode> = [
    .invalidArgument, .notFound, .permissionDenied, .resourceExhausted, .failedPrecondition,
    .outOfRange, .unimplemented, .unauthenticated,
  ]

  var response: HTTPResponse {
    var writer = ByteWriter()
    writer.append(text: #"{"errorCode":"#)
    writer.append(decimal: code.rawValue)
    writer.append(text: #","message":""#)
    writer.append(text: isOverLimit ? "Limit exceeded" : code.message)
    writer.append(text: "\"")
    if !cause.isEmpty {
      writer.append(text: #","cause":"#)
      writer.append(quoted: cause)
    }
    writer.append(text: #","index":"#)
    writer.append(decimal: index)
    writer.append(text: "}\n")
    return HTTPResponse(
      status: isOverLimit ? 429 : code.httpStatus,
      headers: [("content-type", "application/json"), ("x-etcd-index", String(index))],
      body: .bytes([UInt8](writer.bytes))
    )
  }
}
