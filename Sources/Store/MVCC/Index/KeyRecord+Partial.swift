extension KeyRecord {
  /// The newest change up to main revision `revision` and among the first `laterCount` changes of the next one, a tombstone included.
  @inline(__always)
  func change(at revision: Int64, plus laterCount: UInt32) -> KeyChange? {
    laterCount == 0 ? change(at: revision) : change(before: laterCount, of: revision + 1)
  }

  private func change(before sub: UInt32, of main: Int64) -> KeyChange? {
    func isEarlier(_ change: KeyChange) -> Bool { (change.main, change.sub) < (main, sub) }
    if isEarlier(newest) { return newest }
    if let deletedPut, isEarlier(deletedPut) { return deletedPut }
    return history?.changes.last(where: isEarlier)
  }
}
