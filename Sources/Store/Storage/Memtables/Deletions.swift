import MartletBase

/// Revisions that compaction took out of the index, in ascending order. Iterating consumes them.
///
/// They are kept as varints, which take about a quarter of the memory of an array.
struct Deletions: Sequence, IteratorProtocol, Sendable {
  /// The epoch from which on no reader that begins can name them.
  let epoch: UInt64
  /// The lowest revision that is left, and the number of those that are.
  private(set) var head: ChangeRevision?
  private(set) var count: Int
  /// For each revision, its distance from the previous main revision, and its sub-revision.
  private let encoded: [UInt8]
  /// Where the revision after `head` begins in `encoded`.
  private var offset: Int = 0

  init(ascending revisions: [ChangeRevision], epoch: UInt64) {
    var writer = ByteWriter()
    DeletionList(bound: .last, revisions: revisions).encode(into: &writer)
    self.epoch = epoch
    encoded = [UInt8](writer.bytes)
    count = revisions.count
    head = decode(after: 0)
  }

  mutating func next() -> ChangeRevision? {
    guard let revision = head else { return nil }
    count -= 1
    head = decode(after: revision.main)
    return revision
  }

  private mutating func decode(after main: Int64) -> ChangeRevision? {
    var offset = offset
    defer { self.offset = offset }
    return encoded.withUnsafeBytes { bytes in
      guard let distance = bytes.varint(at: &offset), let sub = bytes.varint(at: &offset) else {
        return nil
      }
      return ChangeRevision(main: main + Int64(distance), sub: Int64(sub))
    }
  }
}

extension [Deletions] {
  /// Takes the lowest revisions of all batches, at most `countMax`, in ascending order.
  mutating func takeLowest(countMax: Int) -> [ChangeRevision] {
    // The batches that have a revision left, with the lowest one last.
    var queue: [(head: ChangeRevision, place: Int)] = []
    func enqueue(_ place: Int) {
      guard let head = self[place].head else { return }
      queue.insert((head, place), at: queue.partitionPoint { $0.head < head })
    }
    for place in indices { enqueue(place) }
    var taken: [ChangeRevision] = []
    while taken.count < countMax, let (head, place) = queue.popLast() {
      taken.append(head)
      _ = self[place].next()
      enqueue(place)
    }
    return taken
  }
}
