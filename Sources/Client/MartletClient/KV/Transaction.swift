import MartletProto

/// Conditions, and the operations to apply atomically depending on whether they hold.
///
///     let transfer = Transaction()
///       .if(.value(of: "owner", .equal, "alice"))
///       .then(.put("owner", "bob"), .delete("offer"))
///       .else(.get("owner"))
///     let result = try await client.commit(transfer)
///
/// Within one transaction no key may be put twice (`duplicateKey`).
public struct Transaction: Hashable, Sendable {
  var conditions: [Condition] = []
  var success: [Operation] = []
  var failure: [Operation] = []

  /// An empty transaction. Without conditions, it always succeeds.
  public init() {}

  /// Adds conditions: all must hold for `then`.
  public func `if`(_ conditions: Condition...) -> Transaction { self.if(conditions) }

  /// Returns a copy that also requires these conditions.
  public func `if`(_ conditions: [Condition]) -> Transaction {
    var copy = self
    copy.conditions += conditions
    return copy
  }

  /// Adds operations for when all conditions hold.
  public func then(_ operations: Operation...) -> Transaction { then(operations) }

  /// Returns a copy that also executes these operations if all conditions hold.
  public func then(_ operations: [Operation]) -> Transaction {
    var copy = self
    copy.success += operations
    return copy
  }

  /// Adds operations for when a condition does not hold.
  public func `else`(_ operations: Operation...) -> Transaction { self.else(operations) }

  /// Returns a copy that also executes these operations if a condition does not hold.
  public func `else`(_ operations: [Operation]) -> Transaction {
    var copy = self
    copy.failure += operations
    return copy
  }

  /// Whether neither branch writes.
  var isReadOnly: Bool {
    (success + failure).allSatisfy { operation in
      switch operation.kind {
      case .range: true
      case .put, .delete: false
      case .transaction(let inner): inner.isReadOnly
      }
    }
  }
}

/// Something that is true of a key, or of every key of a range. A key that does not exist has
/// version, revisions and lease 0, and no value: a condition on its value does not hold. The stored field is the left
/// operand: `.version(of: "a", .less, 3)` holds for versions below 3. A range without keys counts as one missing key. Nothing
/// is sent or evaluated before the transaction is committed.
public struct Condition: Hashable, Sendable {
  enum Subject: Hashable, Sendable {
    case version(Int64)
    case createRevision(Int64)
    case modRevision(Int64)
    case value([UInt8])
    case lease(LeaseID?)
  }

  let range: KeyRange
  let relation: Relation
  let subject: Subject

  /// The operator that compares the key's field with the given value.
  public enum Relation: Hashable, Sendable {
    case equal, notEqual, less, greater
  }

  /// Holds if the key is present, even with an empty value.
  public static func exists(_ key: some BytesConvertible) -> Condition {
    createRevision(of: .key(key), .greater, 0)
  }

  /// Holds if the key was never created, or has been deleted.
  public static func isMissing(_ key: some BytesConvertible) -> Condition {
    createRevision(of: .key(key), .equal, 0)
  }

  /// Compares bytes lexicographically, so "10" is less than "9". False for a missing key, even with `notEqual`.
  public static func value(
    of key: some BytesConvertible,
    _ relation: Relation,
    _ value: some BytesConvertible
  ) -> Condition {
    Self.value(of: .key(key), relation, value)
  }

  /// Compares the bytes of every value in the range. False if the range has no keys.
  public static func value(
    of range: KeyRange,
    _ relation: Relation,
    _ value: some BytesConvertible
  ) -> Condition {
    Condition(range: range, relation: relation, subject: .value(value.bytes))
  }

  /// Compares the number of puts to the key, which restarts at 1 when it is created again.
  public static func version(
    of key: some BytesConvertible,
    _ relation: Relation,
    _ version: Int64
  ) -> Condition {
    Self.version(of: .key(key), relation, version)
  }

  /// Compares the number of puts to each key in the range.
  public static func version(
    of range: KeyRange,
    _ relation: Relation,
    _ version: Int64
  ) -> Condition {
    Condition(range: range, relation: relation, subject: .version(version))
  }

  /// Compares the revision at which the key was last created. Later puts do not change it.
  public static func createRevision(
    of key: some BytesConvertible,
    _ relation: Relation,
    _ revision: Int64
  ) -> Condition {
    Self.createRevision(of: .key(key), relation, revision)
  }

  /// Compares the revision at which each key was created. `.equal, 0` holds if the range has no keys.
  public static func createRevision(
    of range: KeyRange,
    _ relation: Relation,
    _ revision: Int64
  ) -> Condition {
    Condition(range: range, relation: relation, subject: .createRevision(revision))
  }

  /// Compares the revision of the key's last put. Use `equal` with the revision that you read for a compare-and-swap.
  public static func modRevision(
    of key: some BytesConvertible,
    _ relation: Relation,
    _ revision: Int64
  ) -> Condition {
    Self.modRevision(of: .key(key), relation, revision)
  }

  /// Compares the revision of each key's last put. Deleted keys are not compared.
  public static func modRevision(
    of range: KeyRange,
    _ relation: Relation,
    _ revision: Int64
  ) -> Condition {
    Condition(range: range, relation: relation, subject: .modRevision(revision))
  }

  /// Compares the ID of the key's lease; nil means no lease.
  public static func lease(
    of key: some BytesConvertible,
    _ relation: Relation,
    _ lease: LeaseID?
  ) -> Condition {
    Self.lease(of: .key(key), relation, lease)
  }

  /// Compares the ID of each key's lease; nil means no lease.
  public static func lease(
    of range: KeyRange,
    _ relation: Relation,
    _ lease: LeaseID?
  ) -> Condition {
    Condition(range: range, relation: relation, subject: .lease(lease))
  }
}

/// One step of a transaction. Creating it sends nothing; `commit` returns its result and throws its errors.
public struct Operation: Hashable, Sendable {
  indirect enum Kind: Hashable, Sendable {
    case range(KeyRange, RangeOptions, countOnly: Bool)
    case put(Put)
    case delete(KeyRange, returnsPrevious: Bool)
    case transaction(Transaction)
  }

  struct Put: Hashable, Sendable {
    var key: [UInt8]
    /// nil keeps the current value.
    var value: [UInt8]?
    /// nil keeps the current lease, and `.some(nil)` detaches the key.
    var lease: LeaseID??
    var returnsPrevious: Bool
  }

  let kind: Kind

  /// As `KV.get`.
  public static func get(_ key: some BytesConvertible) -> Operation {
    range(.key(key))
  }

  /// As `KV.range`.
  public static func range(
    _ range: KeyRange,
    _ options: RangeOptions = RangeOptions()
  ) -> Operation {
    Operation(kind: .range(range, options, countOnly: false))
  }

  /// As `KV.count`; the number is the result's `count`.
  public static func count(_ range: KeyRange) -> Operation {
    Operation(kind: .range(range, RangeOptions(), countOnly: true))
  }

  /// As `KV.put`.
  public static func put(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    lease: LeaseID? = nil,
    returnsPrevious: Bool = false
  ) -> Operation {
    Operation(
      kind: .put(
        Put(
          key: key.bytes,
          value: value.bytes,
          lease: .some(lease),
          returnsPrevious: returnsPrevious
        )
      )
    )
  }

  /// As `KV.update`: the key keeps its lease. Without such a key the whole transaction throws `keyNotFound`.
  public static func update(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    returnsPrevious: Bool = false
  ) -> Operation {
    Operation(
      kind: .put(
        Put(key: key.bytes, value: value.bytes, lease: nil, returnsPrevious: returnsPrevious)
      )
    )
  }

  /// As `KV.bind`. Without such a key the whole transaction throws `keyNotFound`.
  public static func bind(_ key: some BytesConvertible, to lease: LeaseID?) -> Operation {
    Operation(
      kind: .put(Put(key: key.bytes, value: nil, lease: .some(lease), returnsPrevious: false))
    )
  }

  /// As `KV.delete`.
  public static func delete(
    _ key: some BytesConvertible,
    returnsPrevious: Bool = false
  ) -> Operation {
    delete(.key(key), returnsPrevious: returnsPrevious)
  }

  /// As `KV.delete`.
  public static func delete(_ range: KeyRange, returnsPrevious: Bool = false) -> Operation {
    Operation(kind: .delete(range, returnsPrevious: returnsPrevious))
  }

  /// A transaction within the transaction.
  public static func transaction(_ transaction: Transaction) -> Operation {
    Operation(kind: .transaction(transaction))
  }
}

/// The result of a transaction.
public struct TransactionResult: Hashable, Sendable {
  public var header: ResponseHeader
  /// Whether all conditions held, so that `then` was carried out.
  public var succeeded: Bool
  /// One for each operation that was carried out, in their order.
  public var results: [OperationResult]

  /// The revision of the store after it.
  public var revision: Int64 { header.revision }

  /// The keys that the operation at `index` read; none when it was no read.
  public func keyValues(at index: Int) -> [KeyValue] {
    guard results.indices.contains(index), case .range(let range) = results[index] else {
      return []
    }
    return range.keyValues
  }

  init(_ wire: Etcdserverpb.TxnResponse, _ scope: CallScope) {
    header = ResponseHeader(wire.header)
    succeeded = wire.succeeded
    results = wire.responses.compactMap { OperationResult($0, scope) }
  }
}

/// The result of one operation of a transaction.
public indirect enum OperationResult: Hashable, Sendable {
  case range(RangeResult)
  case put(PutResult)
  case delete(DeleteResult)
  case transaction(TransactionResult)

  init?(_ wire: Etcdserverpb.ResponseOp, _ scope: CallScope) {
    switch wire.response {
    case .responseRange(let range): self = .range(RangeResult(range, scope))
    case .responsePut(let put): self = .put(PutResult(put, scope))
    case .responseDeleteRange(let deletion): self = .delete(DeleteResult(deletion, scope))
    case .responseTxn(let inner): self = .transaction(TransactionResult(inner, scope))
    case nil: return nil
    }
  }
}
