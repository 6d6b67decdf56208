import MartletRPC

/// Maps gRPC's codes to HTTP statuses, as etcd's gateway does.
enum HTTPStatus {
  static func status(of code: RPCCode) -> Int {
    switch code {
    case .ok: 200
    case .canceled: 499
    case .invalidArgument, .outOfRange, .failedPrecondition: 400
    case .deadlineExceeded: 504
    case .notFound: 404
    case .alreadyExists, .aborted: 409
    case .permissionDenied: 403
    case .unauthenticated: 401
    case .resourceExhausted: 429
    case .unimplemented: 501
    case .unavailable: 503
    case .unknown, .internal, .dataLoss: 500
    }
  }
}
