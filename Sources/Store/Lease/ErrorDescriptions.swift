// The messages of this target's errors.

extension LeaseError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .exists: "the lease already exists"
    case .notFound: "the lease does not exist"
    case .timeToLiveTooLarge: "the lease's TTL is too large"
    }
  }
}
