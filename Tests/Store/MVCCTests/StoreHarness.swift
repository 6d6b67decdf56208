import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage

typealias Pb = Etcdserverpb

/// A store over a simulated disk, called with protobuf messages.
final class StoreHarness {
  static let header = ResponseHeader(
    clusterID: ClusterID(7),
    memberID: MemberID(8),
    raftTerm: Term(9)
  )

  let disk: MemoryDisk
  let storage: TieredStorage
  let store: Store
  let reader: StoreReader
  /// The limit given to `Store.put` and the other changes. A response that they leave for later is
  /// read after their batch, in pieces of about this length.
  var pairBytesMax = Int.max
  private let arena = Arena()

  /// Opens what the disk holds; `base` replaces it by a store of another kind.
  init(
    disk: MemoryDisk = MemoryDisk(),
    base: (any RevisionStorage)? = nil,
    leases: (any LeaseTable)? = nil,
    content: StoreContent? = nil
  ) throws {
    self.disk = disk
    storage = TieredStorage(over: base ?? MemoryStorage(disk: disk))
    store = try Store(storage: storage, leases: leases, content: content)
    reader = store.makeReader()
  }

  static func header(_ revision: Int64) -> Pb.ResponseHeader {
    Pb.ResponseHeader(clusterID: 7, memberID: 8, revision: revision, raftTerm: 9)
  }

  func view<View: MessageView>(_ message: some Message) throws -> View {
    arena.reset()
    return try message.encoded().withUnsafeBytes { try View(decoding: $0, in: arena) }
  }

  /// Runs `body`, and checks that it wrote nothing if it threw.
  private func reply<Response: Message>(
    _ body: (inout ByteWriter) throws(StoreError) -> Void
  ) throws -> Response {
    var writer = ByteWriter()
    writer.append(byte: 99)
    do {
      try body(&writer)
    } catch {
      precondition(writer.count == 1, "an error left \(writer.count - 1) bytes behind")
      throw error
    }
    let bytes = [UInt8](writer.bytes.dropFirst())
    let response = try Response(decoding: bytes)
    precondition(response.encoded() == bytes, "a response is not in canonical form")
    return response
  }

  /// Runs `body` in a batch of its own. Returns the response, or the pieces in which it can be read.
  private func apply<Response: Message>(
    _ body: (inout ByteWriter) throws(StoreError) -> ResponsePieces?
  ) throws -> (Response, ResponsePieces?) {
    var pieces: ResponsePieces?
    store.beginBatch()
    defer { store.endBatch() }
    let response: Response = try reply { (writer) throws(StoreError) in
      let start = writer.count
      pieces = try body(&writer)
      precondition(pieces == nil || writer.count == start, "a response that comes later left bytes")
    }
    return (response, pieces)
  }

  private func change<Response: Message>(
    _ body: (inout ByteWriter) throws(StoreError) -> ResponsePieces?
  ) throws -> Response {
    let (response, pieces): (Response, ResponsePieces?) = try apply(body)
    return try pieces.map { try whole($0, max(pairBytesMax, 1)) } ?? response
  }

  func put(_ request: Pb.PutRequest) throws -> Pb.PutResponse {
    let view: Pb.PutRequest.View = try view(request)
    return try change { (writer) throws(StoreError) in
      try Store.check(view)
      return try store.put(
        view,
        header: Self.header,
        reply: &writer,
        pairBytesMax: pairBytesMax
      )
    }
  }

  @discardableResult
  func put(_ key: String, _ value: String, lease: Int64 = 0) throws -> Pb.PutResponse {
    try put(Pb.PutRequest(key: Array(key.utf8), value: Array(value.utf8), lease: lease))
  }

  func delete(_ request: Pb.DeleteRangeRequest) throws -> Pb.DeleteRangeResponse {
    let view: Pb.DeleteRangeRequest.View = try view(request)
    return try change { (writer) throws(StoreError) in
      try Store.check(view)
      return try store.deleteRange(
        view,
        header: Self.header,
        reply: &writer,
        pairBytesMax: pairBytesMax
      )
    }
  }

  /// Deletes, and returns the response as pieces for `whole` instead of a message.
  func deleteNow(_ request: Pb.DeleteRangeRequest) throws -> ResponsePieces? {
    let view: Pb.DeleteRangeRequest.View = try view(request)
    let (_, pieces): (Pb.DeleteRangeResponse, ResponsePieces?) = try apply {
      (writer) throws(StoreError) in
      try store.deleteRange(view, header: Self.header, reply: &writer, pairBytesMax: 0)
    }
    return pieces
  }

  @discardableResult
  func delete(_ key: String, _ end: String = "") throws -> Pb.DeleteRangeResponse {
    try delete(Pb.DeleteRangeRequest(key: Array(key.utf8), rangeEnd: Array(end.utf8)))
  }

  func check(_ request: Pb.TxnRequest, maxOperations: Int = 128) throws {
    let view: Pb.TxnRequest.View = try view(request)
    try Store.check(view, maxOperations: maxOperations)
  }

  /// Applies a txn as a write, or answers it as a read.
  func txn(_ request: Pb.TxnRequest, readOnly: Bool = false) throws -> Pb.TxnResponse {
    let view: Pb.TxnRequest.View = try view(request)
    if readOnly {
      return try reply { (writer) throws(StoreError) in
        try Store.check(view, maxOperations: 128)
        try store.readOnlyTxn(view, header: Self.header, reader: reader, into: &writer)
      }
    }
    return try change { (writer) throws(StoreError) in
      try Store.check(view, maxOperations: 128)
      return try store.txn(
        view,
        header: Self.header,
        reply: &writer,
        pairBytesMax: pairBytesMax
      )
    }
  }

  func isReadOnly(_ request: Pb.TxnRequest) throws -> Bool {
    let view: Pb.TxnRequest.View = try view(request)
    return Store.isReadOnly(view)
  }

  func isSerializable(_ request: Pb.TxnRequest) throws -> Bool {
    let view: Pb.TxnRequest.View = try view(request)
    return Store.isSerializable(view)
  }

  func range(_ request: Pb.RangeRequest) throws -> Pb.RangeResponse {
    let view: Pb.RangeRequest.View = try view(request)
    return try reply { (writer) throws(StoreError) in
      try Store.check(view)
      try store.range(view, header: Self.header, reader: reader, into: &writer)
    }
  }

  func range(_ key: String, _ end: String = "", revision: Int64 = 0) throws -> Pb.RangeResponse {
    try range(
      Pb.RangeRequest(key: Array(key.utf8), rangeEnd: Array(end.utf8), revision: revision)
    )
  }

  func estimate(_ request: Pb.RangeRequest) throws -> Int {
    let view: Pb.RangeRequest.View = try view(request)
    return store.estimateCount(view)
  }

  func isStreamable(_ request: Pb.RangeRequest) throws -> Bool {
    let view: Pb.RangeRequest.View = try view(request)
    return Store.isStreamable(view)
  }

  func cursor(_ request: Pb.RangeRequest) throws -> RangeCursor {
    let view: Pb.RangeRequest.View = try view(request)
    return try store.rangeCursor(view, header: Self.header)
  }

  /// The next message of a cursor, and whether another one follows.
  func next(_ cursor: RangeCursor, bytesMax: Int) throws -> (Pb.RangeResponse, Bool) {
    var hasMore = false
    let response: Pb.RangeStreamResponse = try reply { (writer) throws(StoreError) in
      hasMore = try cursor.next(bytesMax: bytesMax, reader: reader, into: &writer)
    }
    return (response.rangeResponse ?? Pb.RangeResponse(), hasMore)
  }

  /// The response of a range that is read in pieces. Their total length must be the announced one.
  func pieces(_ request: Pb.RangeRequest, bytesMax: Int) throws -> Pb.RangeResponse {
    let view: Pb.RangeRequest.View = try view(request)
    return try whole(store.pieces(of: view, header: Self.header, reader: reader), bytesMax)
  }

  /// The same for a txn that writes nothing.
  func pieces(_ request: Pb.TxnRequest, bytesMax: Int) throws -> Pb.TxnResponse {
    let view: Pb.TxnRequest.View = try view(request)
    return try whole(store.pieces(of: view, header: Self.header, reader: reader), bytesMax)
  }

  /// Reads a response in pieces.
  func whole<Response: Message>(
    _ pieces: ResponsePieces,
    _ bytesMax: Int
  ) throws -> Response {
    try reply { (writer) throws(StoreError) in
      let start = writer.count
      var hasMore = true
      while hasMore {
        var piece = ByteWriter()
        hasMore = try pieces.next(bytesMax: bytesMax, reader: reader, into: &piece)
        // A piece may exceed `bytesMax` by the heads of messages and by a key, which are not split.
        precondition(!hasMore || piece.count > 0, "a piece without content")
        precondition(piece.count <= bytesMax + 4096, "a piece of \(piece.count) bytes")
        writer.append(piece.bytes)
      }
      precondition(writer.count - start == pieces.length, "\(pieces.length) bytes were announced")
    }
  }

  /// The response of a range if its pairs take no more bytes than that.
  func range(_ request: Pb.RangeRequest, pairBytesMax: Int) throws -> Pb.RangeResponse? {
    let view: Pb.RangeRequest.View = try view(request)
    var isWhole = true
    let response: Pb.RangeResponse = try reply { (writer) throws(StoreError) in
      let start = writer.count
      defer { precondition(isWhole || writer.count == start, "a refused range left bytes behind") }
      isWhole = try store.range(
        view,
        header: Self.header,
        reader: reader,
        pairBytesMax: pairBytesMax,
        into: &writer
      )
    }
    return isWhole ? response : nil
  }

  @discardableResult
  func compact(_ revision: Int64) throws -> Pb.CompactionResponse {
    let view: Pb.CompactionRequest.View = try view(Pb.CompactionRequest(revision: revision))
    store.beginBatch()
    defer { store.endBatch() }
    return try reply { (writer) throws(StoreError) in
      try store.compact(view, header: Self.header, reply: &writer)
    }
  }

  func hashKV(_ revision: Int64 = 0) throws -> RevisionHash {
    try store.hashKV(revision: Revision(revision), reader: reader)
  }

  /// Makes everything applied durable.
  func flush() throws {
    guard let job = store.seal(metadata: []) else { return }
    try job.run()
    store.finish(job)
  }

  /// Carries a compaction through to the disk.
  func finishCompaction(limit: Int = 1000) throws {
    while try store.compactionStep(limit: limit) {
      if store.wantsFlush { try flush() }
    }
  }
}
