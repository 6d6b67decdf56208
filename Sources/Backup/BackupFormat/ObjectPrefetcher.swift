import MartletBase
import MartletCrypto
import MartletObjectStore
import MartletRaft
import MartletThreads

/// Downloads, verifies and decodes objects on a few threads, ahead of the one thread that consumes them in order.
final class ObjectPrefetcher {
  enum Piece: Sendable {
    case description(ObjectDescription, isEncrypted: Bool)
    case records(SharedBytes)
    case entries([Entry])
    /// The object is complete.
    case end
  }

  private struct Item: Sendable {
    var piece: Result<Piece, any Error>
    /// The stored bytes that were read since the previous item.
    var storedBytes = 0
    /// The memory that the item takes.
    var cost = 0
  }

  /// The queue of one thread, which reads every n-th object.
  private struct Lane: Sendable {
    let items = Mailbox<Item>()
    /// The costs of consumed items.
    let credits = Mailbox<Int>()
    /// The thread pauses while it is this far ahead.
    let bytesMax: Int
    /// The items that the consumer has taken from `items`, the next one last.
    var taken: [Item] = []
  }

  /// Most segments are small, so the latency of requests limits the rate.
  static let threadsMax = 8
  private static let itemOverheadBytes = 4 << 10
  private static let pollNanoseconds: UInt64 = 100_000_000

  private let objects: [BackupObject]
  private var lanes: [Lane]
  private let threads: [WorkerThread]
  private var finishedCount = 0
  /// The stored size of the pieces that `next` has returned.
  private(set) var storedBytes = 0

  init(
    _ objects: [BackupObject],
    from store: any ObjectStore,
    keys: [SecretKey],
    memory: MemoryPlan,
    requiresEncryption: Bool = false,
    threadsMax: Int = ObjectPrefetcher.threadsMax
  ) throws {
    let count = min(objects.count, threadsMax)
    let lanes: [Lane] = (0..<count).map { _ in Lane(bytesMax: memory.prefetchedObjectBytesMax) }
    self.objects = objects
    self.lanes = lanes
    threads = try WorkerThread.pool(
      of: count,
      name: { _ in "martlet-fetch" },
      stop: { Self.close(lanes) },
      body: { first in
        let lane: Lane = lanes[first]
        var aheadBytes = 0
        for place in stride(from: first, to: objects.count, by: count) {
          guard !lane.items.hasClosed else { return }
          let object = objects[place]
          let decoder = ObjectDecoder(object, keys: keys, requiresEncryption: requiresEncryption)
          Self.fetch(object, with: decoder, from: store, into: lane, aheadBytes: &aheadBytes)
        }
      }
    )
  }

  /// Waits for the requests in flight; `ObjectStore.cancel` ends them.
  deinit {
    Self.close(lanes)
    for thread in threads { thread.join() }
  }

  private static func close(_ lanes: [Lane]) {
    for lane in lanes {
      lane.items.close()
      lane.credits.close()
    }
  }

  /// The object of the next piece; nil after the last object.
  var current: BackupObject? { finishedCount < objects.count ? objects[finishedCount] : nil }

  /// Returns the next piece of `current`, which must not be nil. If that object cannot be read, this throws its error
  /// and advances to the next one. `whileWaiting` is called periodically, and may throw to end the wait.
  func next(whileWaiting: () throws -> Void) throws -> Piece {
    let place = finishedCount % lanes.count
    while lanes[place].taken.isEmpty {
      let deadline = MonotonicTime.now.advanced(byNanoseconds: Self.pollNanoseconds)
      var arrived: [Item] = []
      lanes[place].items.takeAll(into: &arrived, until: deadline)
      lanes[place].taken = arrived.reversed()
      if arrived.isEmpty { try whileWaiting() }
    }
    let item = lanes[place].taken.removeLast()
    lanes[place].credits.post(item.cost)
    storedBytes += item.storedBytes
    switch item.piece {
    case .success(.end), .failure: finishedCount += 1
    case .success: break
    }
    return try item.piece.get()
  }

  private static func fetch(
    _ object: BackupObject,
    with decoder: ObjectDecoder,
    from store: any ObjectStore,
    into lane: Lane,
    aheadBytes: inout Int
  ) {
    var storedBytes = 0
    func post(_ piece: Result<Piece, any Error>, bytes: Int = 0) throws {
      let cost = bytes + itemOverheadBytes
      lane.items.post(Item(piece: piece, storedBytes: storedBytes, cost: cost))
      storedBytes = 0
      aheadBytes += cost
      while aheadBytes > lane.bytesMax {
        guard let credit = lane.credits.takeOne() else { throw CancellationError() }
        aheadBytes -= credit
      }
    }
    do {
      try store.read(object.name) { bytes in
        storedBytes += bytes.count
        try decoder.consume(bytes) { part in
          switch part {
          case .description(let description, let isEncrypted):
            try post(.success(.description(description, isEncrypted: isEncrypted)))
          case .records(let records):
            try post(.success(.records(SharedBytes(copying: records))), bytes: records.count)
          case .entries(let entries):
            let bytes = entries.reduce(0) { $0 + $1.size + MemoryLayout<Entry>.stride }
            try post(.success(.entries(entries)), bytes: bytes)
          }
        }
      }
      try decoder.finish()
      try post(.success(.end))
    } catch {
      try? post(.failure(error))
    }
  }
}
