import DequeModule
import MartletBase
import MartletMVCC

/// The latest blocks, without a gap between them, up to a limit of their total size.
struct RecentBlocks {
  private var blocks: Deque<EventBlock> = []
  private var byteCount = 0

  /// The memory that a block takes besides its bytes.
  private static let overheadBytes = 256

  var isEmpty: Bool { blocks.isEmpty }

  /// The blocks contain every event after this revision, up to `through`.
  var after: Int64 { blocks.first?.after.rawValue ?? .max }

  var through: Int64 { blocks.last?.through.rawValue ?? .min }

  mutating func append(_ block: EventBlock, bytesMax: Int) {
    if through < block.after.rawValue { removeAll() }
    blocks.append(block)
    byteCount += Self.size(block)
    while byteCount > bytesMax, let oldest = blocks.popFirst() { byteCount -= Self.size(oldest) }
  }

  mutating func removeAll() {
    if !isEmpty { self = RecentBlocks() }
  }

  /// The blocks with events at or after `revision`.
  func since(_ revision: Int64) -> Slice<Deque<EventBlock>> {
    let older = blocks.lastIndex { $0.through.rawValue < revision } ?? -1
    return blocks[(older + 1)...]
  }

  private static func size(_ block: EventBlock) -> Int { block.block.count + overheadBytes }
}
