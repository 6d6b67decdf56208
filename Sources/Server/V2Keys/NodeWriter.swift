import MartletProto

/// Executes one member's requests that change nodes.
///
/// The most common request, setting a file, is one transaction on condition that its directory
/// exists without a TTL. Every other request reads first, decides as etcd does, and writes on
/// condition that the state that it read is unchanged; otherwise it starts over.
struct NodeWriter: Sendable {
  let calls: StoreCalls
  private let names = OrderedNames()

  init(_ calls: StoreCalls) {
    self.calls = calls
  }

  /// How often a request starts over because of concurrent writes.
  static let attemptsMax = 1000
  /// The total length of the paths of the directories that one request may create. Each is stored with its whole path, so the
  /// total grows with the square of the request's size.
  private static let createdBytesMax: Int = 4 << 20

  func write(_ request: KeysRequest) async throws(KeysError) -> KeysEvent {
    await calls.host.limitHistory()
    if request.method == .delete { return try await delete(request) }
    if request.path.isRoot, request.method == .put { throw try await rootIsReadOnly() }
    let lease = try await calls.makeLease(seconds: request.timeToLive)
    do throws(KeysError) {
      return try await put(request, lease)
    } catch {
      // If the outcome is unknown, the node may be attached to the lease, and revoking the lease
      // would delete it.
      var record = NodeRecord(value: [])
      record.ownsLease = error.mayBeDone
      calls.settle(lease, record)
      throw error
    }
  }

  func rootIsReadOnly() async throws(KeysError) -> KeysError {
    KeysError(.rootIsReadOnly, "/", index: try await calls.currentIndex())
  }

  private func put(
    _ request: KeysRequest,
    _ lease: NodeLease
  ) async throws(KeysError) -> KeysEvent {
    // The last name that was found to be taken: names may be ahead of the index.
    var lastName: Int64 = 0
    for _ in 0..<Self.attemptsMax {
      // A concurrent request may have created the directory. Unlike `make`, this cannot lose against other writers of the file.
      if request.isPlainSet, let event = try await set(request, lease) { return event }
      if request.method == .post {
        var place = try await calls.locate(request.path.child([UInt8(ascii: "0")]))
        place.become(names.next(after: max(place.revision, lastName)))
        defer { names.done() }
        let change = NodeChange(request, path: place.path)
        if let event = try await make(change, at: place, lease) { return event }
        lastName = max(lastName, try await lastNumber(from: place.path))
      } else {
        let place = try await calls.locate(request.path)
        let change = NodeChange(request, path: place.path)
        if let event = try await make(change, at: place, lease) { return event }
      }
    }
    throw KeysError(.raftInternal, "etcdserver: too many requests")
  }

  /// The number that a new in-order name must exceed to sort last in its directory; 0 if neither `path` nor a later name exists.
  private func lastNumber(from path: NodePath) async throws(KeysError) -> Int64 {
    let span = OrderedNames.span(from: path, calls.layout)
    let request = Etcdserverpb.RangeRequest(
      key: span.key,
      rangeEnd: span.end,
      limit: 1,
      sortOrder: .descend,
      sortTarget: .key,
      keysOnly: true
    )
    guard let last = try await calls.range(request).kvs.first else { return 0 }
    return OrderedNames.number(at: last.key, in: span)
  }

  /// Sets a file. Returns nil without a change if its directory is missing or has a TTL.
  private func set(
    _ request: KeysRequest,
    _ lease: NodeLease
  ) async throws(KeysError) -> KeysEvent? {
    guard mayHavePlainParent(request.path) else { return nil }
    let (transaction, record) = transaction(toSet: request, lease)
    return event(of: request, lease, record, try await calls.transact(transaction))
  }

  /// Sets a file for a plain request without a time to live, on the event loop of the request. Gives nil when its directory is
  /// missing or expires, and for any other request.
  func setAtOnce(
    _ request: KeysRequest,
    _ done: @escaping (Result<KeysEvent?, KeysError>) -> Void
  ) {
    guard request.timeToLive == nil, !request.path.isRoot, !calls.host.hasExcessHistory,
      mayHavePlainParent(request.path)
    else {
      return done(.success(nil))
    }
    let (transaction, record) = transaction(toSet: request, .none)
    calls.transact(transaction) { answer in
      done(answer.map { event(of: request, .none, record, $0) })
    }
  }

  /// False if this member's store shows that the directory is missing or has a TTL. A transaction that fails for that reason
  /// would cost a sync. The store may be behind, so this only selects the first attempt.
  private func mayHavePlainParent(_ path: NodePath) -> Bool {
    let parent: NodePath = path.parent
    guard !parent.isRoot else { return true }
    let request = Etcdserverpb.RangeRequest(key: calls.layout.directory(parent), serializable: true)
    guard let response = calls.host.read(request) else { return true }
    return response.kvs.first?.lease == 0
  }

  private func transaction(
    toSet request: KeysRequest,
    _ lease: NodeLease
  ) -> (Etcdserverpb.TxnRequest, NodeRecord) {
    let path = request.path
    let layout = calls.layout
    var transaction = Etcdserverpb.TxnRequest()
    transaction.compare = [.isMissing(layout.directory(path))]
    let parent = path.parent
    if !parent.isRoot {
      let key = layout.directory(parent)
      transaction.compare += [.exists(key), .isOn(lease: 0, key)]
    }
    var record = NodeRecord(value: request.value)
    let leaseID = lease.attach(&record, below: ExistingParent())
    transaction.success = [.put(layout.file(path), record, lease: leaseID)]
    return (transaction, record)
  }

  private func event(
    of request: KeysRequest,
    _ lease: NodeLease,
    _ record: NodeRecord,
    _ answer: Etcdserverpb.TxnResponse
  ) -> KeysEvent? {
    guard answer.succeeded else { return nil }
    calls.settle(lease, record)
    let previous = answer.replaced(0).map { StoredNode($0, path: request.path, isDirectory: false) }
    calls.letGo(previous)
    return NodeChange.Outcome(record: record, isDirectory: false, previous: previous)
      .event(at: answer.revision, path: request.path, record)
  }

  /// Makes a change on condition that `place` is unchanged. Returns nil if the request must read it again: after a concurrent
  /// write, or after many ancestors were created first.
  private func make(
    _ change: NodeChange,
    at place: NodeLocation,
    _ lease: NodeLease
  ) async throws(KeysError) -> KeysEvent? {
    let path = change.path
    let layout = calls.layout
    let outcome = try change.outcome(at: place)
    let existingParent = calls.existingParent(of: place)
    guard place.missing.pathBytes <= Self.createdBytesMax else {
      throw KeysError(
        .invalidField,
        "the paths of the directories to create exceed \(Self.createdBytesMax >> 20) MiB together",
        index: place.revision
      )
    }
    guard calls.batch(of: place.missing).count == place.missing.count else {
      try await createParents(place.missing, below: existingParent)
      return nil
    }
    var transaction = Etcdserverpb.TxnRequest(
      compare: existingParent.compares,
      success: directories(place.missing, below: existingParent)
    )
    transaction.compare += [
      .isUnchanged(layout.file(path), since: place.file?.revision ?? 0),
      .isUnchanged(layout.directory(path), since: place.directory?.revision ?? 0),
    ]
    if path != place.wanted { transaction.compare.append(names.isLast(path, layout)) }
    var record = outcome.record
    let leaseID = lease.attach(&record, below: existingParent)
    let key = outcome.isDirectory ? layout.directory(path) : layout.file(path)
    transaction.success.append(.put(key, record, lease: leaseID))
    if outcome.isDirectory, place.file != nil {
      transaction.success.append(.delete(layout.file(path)))
    }
    let own = ExistingParent(lease: leaseID, leaseEnd: record.leaseEnd)
    var moves: [LeaseMove] = []
    if place.directory != nil {
      moves = try await calls.moves(
        in: path,
        below: own,
        countMax: calls.movesPerTransaction,
        bytesMax: LeaseMove.batchBytesMax
      )
    }
    for move in moves { move.join(&transaction, in: layout) }
    let answer = try await calls.transact(transaction)
    guard answer.succeeded else { return nil }
    if place.directory != nil {
      do throws(KeysError) {
        let released: [Int64] = try await calls.moveRest(in: path)
        calls.revokeSoon(released: moves.compactMap(\.releasedLease) + released)
      } catch {
        // The directory itself has changed.
        var error = error
        error.mayBeDone = true
        throw error
      }
    }
    calls.settle(lease, record)
    calls.letGo(place.node)
    return outcome.event(at: answer.revision, path: path, record)
  }
}

// The creation of missing ancestors.
extension NodeWriter {
  private func directories(
    _ paths: ArraySlice<PathPrefix>,
    below existingParent: ExistingParent
  ) -> [Etcdserverpb.RequestOp] {
    paths.map {
      var record = NodeRecord(value: [], action: .none)
      record.leaseEnd = existingParent.leaseEnd
      return .put(calls.layout.directory(NodePath($0)), record, lease: existingParent.lease)
    }
  }

  /// Creates directories in several transactions, in descending order. Stops after a concurrent change of their parent.
  private func createParents(
    _ missing: ArraySlice<PathPrefix>,
    below existingParent: ExistingParent
  ) async throws(KeysError) {
    // The transactions are larger than the request, which is all that the limits of connections count.
    await calls.parentWrites.enter()
    defer { calls.parentWrites.leave() }
    var rest: ArraySlice<PathPrefix> = missing
    var compares = existingParent.compares
    while !rest.isEmpty {
      let batch: ArraySlice<PathPrefix> = calls.batch(of: rest)
      let response = try await calls.transact(
        .init(compare: compares, success: directories(batch, below: existingParent))
      )
      guard response.succeeded else { return }
      let key = calls.layout.directory(NodePath(batch[batch.endIndex - 1]))
      compares = [.exists(key), .isOn(lease: existingParent.lease, key)]
      rest = rest.dropFirst(batch.count)
    }
  }
}

extension KeysRequest {
  /// Whether the request sets a file regardless of its previous state.
  var isPlainSet: Bool {
    method == .put && !compares && previousExists == nil && !isDirectory && !isRefresh
  }
}
