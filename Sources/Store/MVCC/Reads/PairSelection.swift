import MartletProto

/// The filters, the order and the limit of a range whose pairs must be gathered before the first one can be sent.
struct PairSelection {
  /// Nil for the order of the keys.
  let sortTarget: Etcdserverpb.RangeRequest.SortTarget?
  let isDescending: Bool
  let limit: Int
  /// Only so many keys of the span are considered. As in etcd, a sort target without an order and without a filter sorts only one
  /// pair more than the limit.
  let candidatesMax: Int
  let keysOnly: Bool
  /// The lowest and the highest revision that the filters admit. The lowest can be the higher one.
  private let modBounds: (min: Int64, max: Int64)
  private let createBounds: (min: Int64, max: Int64)

  /// Nil if the pairs can be sent as they are found.
  init?(_ request: Etcdserverpb.RangeRequest.View) {
    guard request.needsGathering else { return nil }
    sortTarget = request.isSorted ? request.sortTarget : nil
    isDescending = request.sortOrder == .descend
    limit = request.limit > 0 ? Int(request.limit) : .max
    let considersAll: Bool = request.sortOrder != .none || request.hasFilters || limit == .max
    candidatesMax = considersAll ? .max : limit + 1
    keysOnly = request.keysOnly
    modBounds = Self.bounds(request.minModRevision, request.maxModRevision)
    createBounds = Self.bounds(request.minCreateRevision, request.maxCreateRevision)
  }

  private static func bounds(_ min: Int64, _ max: Int64) -> (min: Int64, max: Int64) {
    (min, max == 0 ? .max : max)
  }

  /// Whether it yields only the first of all pairs, in the order of their create revisions, mod revisions or versions.
  var wantsFirstByNumber: Bool {
    limit == 1 && candidatesMax == .max
      && (sortTarget == .create || sortTarget == .mod || sortTarget == .version)
  }

  /// Whether the filters let a pair through, as far as the index can tell.
  func admits(_ key: ResolvedKey) -> Bool {
    guard key.main >= modBounds.min, key.main <= modBounds.max else { return false }
    return key.createMain == 0
      || (key.createMain >= createBounds.min && key.createMain <= createBounds.max)
  }

  /// The number by which a pair is sorted in ascending order, unless that is its value. `position` is its place among the keys.
  func rank(of key: ResolvedKey, position: Int) -> Int64 {
    let number: Int64 =
      switch sortTarget {
      case .version?: key.version
      case .create?: key.createMain
      case .mod?: key.main
      default: Int64(position)
      }
    return directed(number)
  }

  /// Turns a rank in ascending order into one in the requested order.
  func directed(_ rank: Int64) -> Int64 { isDescending ? ~rank : rank }
}

extension Etcdserverpb.RangeRequest.View {
  /// Whether filters cut pairs by their revisions.
  var hasFilters: Bool {
    minModRevision != 0 || maxModRevision != 0 || minCreateRevision != 0 || maxCreateRevision != 0
  }

  /// Whether pairs are to be sorted: not when the order is by key and ascending, which they have.
  var isSorted: Bool {
    switch sortOrder {
    case .none, .ascend: sortTarget != .key
    case .descend: true
    default: false
    }
  }

  /// Whether the whole span must be gathered before the first pair can be given.
  var needsGathering: Bool { isSorted || hasFilters }
}
