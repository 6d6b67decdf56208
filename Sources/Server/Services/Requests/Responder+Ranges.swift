import MartletAuth
import MartletBase
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPCServer
import MartletReplica
import MartletTelemetry
import NIOCore

// Ranges, and txns that write nothing. Short ones are answered at once; the store tells by keys and by bytes
// how long an answer is going to be. Long ones are made in pieces by the reader pool, in turns, and keep only
// their own client waiting. The long responses to changes are made in the same way, and so are
// reads of pairs that are not in memory.
extension Responder {
  /// Reads over more keys than this are not made on the event loop.
  private static let keysOnLoopMax = 1000
  /// Neither are reads of more bytes than this.
  private static let pairBytesOnLoopMax = 256 << 10
  /// How many bytes of answers to a round of linearizable reads are made before other work on the event loop
  /// has its turn.
  private static let roundBytesMax = 1 << 20

  /// The greatest number of bytes that are read on the event loop for one answer. It is smaller while too
  /// many answers wait for their clients.
  @inline(__always)
  private var pairBytesMax: Int {
    shared.responses.isOpen ? Self.pairBytesOnLoopMax : Self.copiedAnswerBytesMax
  }

  /// Answers a range, or returns false when it is long.
  func answerIfShort(
    _ range: Etcdserverpb.RangeRequest.View,
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?
  ) -> Bool {
    answerIfShort(range, call, since: stamp, pairBytesMax: pairBytesMax) != nil
  }

  private func answerIfShort(
    _ range: Etcdserverpb.RangeRequest.View,
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?,
    pairBytesMax: Int
  ) -> Int? {
    let length = answerOnLoop(range, call, since: stamp, pairBytesMax: pairBytesMax)
    if length == nil, let page = ListPage(continuing: range) {
      shared.readers.readAhead(after: page)
    }
    return length
  }

  private func answerOnLoop(
    _ range: Etcdserverpb.RangeRequest.View,
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?,
    pairBytesMax: Int
  ) -> Int? {
    guard range.rangeEnd.isEmpty || shared.store.estimateCount(range) <= Self.keysOnLoopMax else {
      return nil
    }
    func permits(_ user: UserAccess) -> Bool { user.permits(range) }
    return answerIfShort(call, since: stamp, permits: permits) {
      (reply: inout ByteWriter) throws(StoreError) in
      try shared.metrics.rangeTimes.measure(shared.store) { () throws(StoreError) in
        try reader.withoutWaiting { () throws(StoreError) in
          try shared.store.range(
            range,
            header: shared.header,
            reader: reader,
            pairBytesMax: pairBytesMax,
            into: &reply
          )
        } ?? false
      }
    }
  }

  /// Answers a txn that writes nothing, or returns false when the answer is long.
  func answerIfShort(
    _ txn: Etcdserverpb.TxnRequest.View,
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?
  ) -> Bool {
    answerIfShort(txn, call, since: stamp, pairBytesMax: pairBytesMax) != nil
  }

  private func answerIfShort(
    _ txn: Etcdserverpb.TxnRequest.View,
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?,
    pairBytesMax: Int
  ) -> Int? {
    guard shared.store.estimateCount(txn) <= Self.keysOnLoopMax else { return nil }
    func permits(_ user: UserAccess) -> Bool { user.permitsReading(txn) }
    return answerIfShort(call, since: stamp, permits: permits) {
      (reply: inout ByteWriter) throws(StoreError) in
      try reader.withoutWaiting { () throws(StoreError) in
        try shared.store.readOnlyTxn(
          txn,
          header: shared.header,
          reader: reader,
          pairBytesMax: pairBytesMax,
          into: &reply
        )
      } ?? false
    }
  }

  /// Has the reader pool answer a range, a stream of one, or a txn that writes nothing.
  func answerInPieces(
    _ request: ReadRequest,
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?
  ) {
    let bytes = request.byteCount
    if case .rangeStream(let range) = request {
      let answer = RangeStreamAnswer(range, shared)
      BackpressuredResponse.start(
        self,
        call.id,
        .messages,
        admission: stamp.map { (request, $0) },
        requestBytes: bytes,
        from: answer
      )
    } else {
      let answer = ReadAnswer(request, shared, waitsForDisk: reader.takeObstacle() == .disk)
      BackpressuredResponse.start(
        self,
        call.id,
        .parts,
        admission: stamp.map { (request, $0) },
        requestBytes: bytes,
        from: answer
      )
    }
  }

  /// Has the reader pool make the response to a change that is done.
  func answer(_ call: ServerCall, inPieces pieces: ResponsePieces) {
    let answer = ReadAnswer(pieces, shared)
    BackpressuredResponse.start(self, call.id, .parts, isDone: true, from: answer)
  }

  /// Answers reads that the replica has confirmed to be linearizable.
  func answer(_ reads: ArraySlice<ReadQueue.Read>) {
    calls.beginBatch()
    var byteCount = 0
    for index in reads.indices {
      guard byteCount < Self.roundBytesMax else {
        let rest = reads[index...]
        eventLoop.execute { self.answer(rest) }
        break
      }
      guard let call = calls.call(reads[index].call) else { continue }
      byteCount += answer(reads[index], call)
    }
    calls.flush()
  }

  /// Returns the length of the answer if it was made here, else 0.
  private func answer(_ read: ReadQueue.Read, _ call: ServerCall) -> Int {
    let length: Int?
    arena.reset()
    switch read.request {
    case .onLoop(let body):
      body(call)
      return 0
    case .range(let bytes):
      length = answerIfShort(
        ReadRequest.decode(bytes, in: arena) as Etcdserverpb.RangeRequest.View,
        call,
        since: read.stamp,
        pairBytesMax: Self.copiedAnswerBytesMax
      )
    case .txn(let bytes):
      length = answerIfShort(
        ReadRequest.decode(bytes, in: arena) as Etcdserverpb.TxnRequest.View,
        call,
        since: read.stamp,
        pairBytesMax: Self.copiedAnswerBytesMax
      )
    case .rangeStream:
      length = nil
    case .memberList, .leaseTimes, .leaseList:
      answerFromPool(read.request, call, since: read.stamp)
      return 0
    }
    if length == nil { answerInPieces(read.request, call, since: read.stamp) }
    return length ?? 0
  }
}
