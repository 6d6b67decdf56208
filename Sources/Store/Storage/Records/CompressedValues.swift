package import MartletBase
import MartletCompression

/// The zstd frame of a change that arrived compressed. The bytes are valid as long as those of the change.
package struct CompressedValue {
  let frame: UnsafeRawBufferPointer
  let dictionary: CompressionDictionary?
}

/// The frames of some changes of a batch, which a commit stores instead of compressing the changes again. One thread at a
/// time may use it.
package final class CompressedValues {
  private struct Entry {
    let revision: ChangeRevision
    let range: Range<Int>
    let dictionary: CompressionDictionary?
  }

  private var frames = ByteWriter()
  private var entries: [Entry] = []

  package init() {}

  /// Copies a frame. Revisions must ascend.
  package func append(_ value: CompressedValue, of revision: ChangeRevision) {
    let range = frames.count..<frames.count + value.frame.count
    entries.append(Entry(revision: revision, range: range, dictionary: value.dictionary))
    frames.append(value.frame)
  }

  package func removeAll() {
    frames.removeAll()
    entries.removeAll(keepingCapacity: true)
  }

  /// Searches from `position` on, and advances it. Start with 0, and ask for ascending revisions.
  func value(of revision: ChangeRevision, from position: inout Int) -> CompressedValue? {
    while position < entries.count, entries[position].revision < revision { position += 1 }
    guard position < entries.count, entries[position].revision == revision else { return nil }
    let entry = entries[position]
    return CompressedValue(
      frame: UnsafeRawBufferPointer(rebasing: frames.bytes[entry.range]),
      dictionary: entry.dictionary
    )
  }
}
