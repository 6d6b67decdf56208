import MartletBase
import MartletStorage

// The messages of this target's errors.

extension Recovery.Failure: CustomStringConvertible {
  package var description: String {
    switch self {
    case .noData: "the member has neither a store nor a log"
    case .noStore: "the member has a log, but its store file is missing"
    case .noLog: "the member has a store, but its log is missing"
    case .removed: "the member has been removed from the cluster"
    case .logBehindStore(let log, let store):
      "the log ends at entry \(log), but the store has applied entry \(store)"
    case .gap(let store, let first):
      "the log begins at entry \(first), but the store has only applied entry \(store)"
    case .conflict(let index): "log entry \(index) differs from the entry applied to the store"
    case .entry(let index): "entry \(index) of the log cannot be decoded"
    }
  }
}

extension Recovery.NewClusterFailure: CustomStringConvertible {
  package var description: String {
    switch self {
    case .notAMember: "the member is not in the stored membership"
    case .entry(let index): "the membership change in entry \(index) of the log cannot be applied"
    }
  }
}

extension FlushError: CustomStringConvertible {
  package var description: String {
    switch self {
    case .storage(let error): "the flush failed: \(error)"
    case .stopped: "the member stopped before the flush"
    }
  }
}
