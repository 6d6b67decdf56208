// The messages of this target's errors.

extension StoreError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .keyNotProvided: "the request has no key"
    case .keyNotFound: "the key does not exist"
    case .valueProvided: "the request has both a value and ignore_value"
    case .leaseProvided: "the request has both a lease and ignore_lease"
    case .leaseNotFound: "the lease does not exist"
    case .tooManyOperations: "the transaction has too many operations"
    case .duplicateKey: "the transaction writes a key twice"
    case .invalidCompare: "the result or the target of a compare is invalid"
    case .invalidSortOption: "the sort option is invalid"
    case .compacted: "the revision has been compacted"
    case .futureRevision: "the revision is a future revision"
    case .noSpace: "the quota is exceeded"
    case .limitExceeded: "the limit of a prefix is exceeded"
    case .unreadable: "the store cannot be read at the moment"
    case .overloaded: "too many large ranges are being sorted"
    case .corrupt: "the store is corrupt"
    }
  }
}
