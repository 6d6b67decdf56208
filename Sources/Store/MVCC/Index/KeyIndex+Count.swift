// Counts keys at past revisions. The tree's live counts are corrected only in the leaves in which a key was created or
// deleted since, so updates and changes outside the range cost nothing.
extension KeyIndex {
  /// The result of counting a part of a span.
  package struct CountStep {
    /// The keys that existed in that part.
    package var count = 0
    /// The keys whose histories were examined.
    package var visitedCount = 0
    /// The first key of the rest of the span; nil if there is no rest.
    package var next: [UInt8]?
  }

  /// Counts the keys of `span` that existed at main revision `revision`. It stops at the end of a leaf when it has
  /// examined `visitsMax` keys, which must be positive. The index may change before the rest is counted.
  package func countStep(in span: KeySpan, at revision: Int64, visitsMax: Int) -> CountStep {
    var step = CountStep()
    guard span.shape != .single else {
      step.count = change(of: span.key, at: revision) == nil ? 0 : 1
      return step
    }
    _ = correct(&step, under: root, span, at: revision, visitsMax: visitsMax)
    let end = step.next?.withUnsafeBytes { liveRank($0) }
    step.count += end.map { $0 - liveRank(span.key) } ?? liveCount(in: span)
    return step
  }

  /// Adds the keys that were deleted after `revision`, and subtracts those that were created. Returns whether to continue
  /// with the next subtree.
  private func correct(
    _ step: inout CountStep,
    under node: IndexNode,
    _ span: KeySpan,
    at revision: Int64,
    visitsMax: Int
  ) -> Bool {
    guard node.liveSince > revision else { return true }
    guard node.isLeaf else {
      for child in node.childPosition(span.key)...node.count {
        if child > 0, span.isPast(node.keys[child - 1].bytes) { return false }
        guard correct(&step, under: node.children[child], span, at: revision, visitsMax: visitsMax)
        else { return false }
      }
      return true
    }
    let isExhausted = step.visitedCount >= visitsMax
    for position in node.lowerBound(span.key).position..<node.count {
      let record = node.record(position)
      if span.isPast(record.key) { return false }
      if isExhausted {
        step.next = [UInt8](record.key)
        return false
      }
      let existed = record.change(at: revision)?.isTombstone == false
      step.count += (existed ? 1 : 0) - (record.isLive ? 1 : 0)
      step.visitedCount += 1
    }
    return true
  }
}

extension KeySpan {
  /// The rest of a span of several keys, from `key` on.
  package func starting(at key: UnsafeRawBufferPointer) -> KeySpan {
    end.isEmpty ? KeySpan(allFrom: key) : KeySpan(key: key, rangeEnd: end)
  }
}
