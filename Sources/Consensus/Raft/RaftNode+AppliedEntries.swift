package import MartletBase

extension RaftNode {
  /// The applied entries after `index` through `end`: at least one if there are any, and otherwise at most `bytesMax` in
  /// total. Nil unless the whole range is applied and in memory.
  package func appliedEntries(
    after index: LogIndex,
    through end: LogIndex,
    bytesMax: Int
  ) -> [Entry]? {
    guard index >= log.offset, index <= end, end <= log.applied else { return nil }
    return log.slice(after: index, through: end, bytesMax: bytesMax)
  }
}
