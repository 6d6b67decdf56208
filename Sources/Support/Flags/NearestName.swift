/// Finds the name that a misspelled word was probably meant to be.
package enum NearestName {
  /// Words with more bytes than this are not compared: they are not typing errors, and comparing them
  /// takes long.
  static let lengthMax = 100

  /// The candidate that differs from `word` by the fewest changes, or the first of several such.
  /// Returns nil when even that one differs by more than a third of its length (or more than 2, if that
  /// is larger).
  package static func find(_ word: String, among candidates: [String]) -> String? {
    guard word.utf8.count <= lengthMax else { return nil }
    var best: (name: String, distance: Int)?
    for candidate in candidates {
      let distance = distance(Array(word.utf8), Array(candidate.utf8))
      guard distance <= max(2, candidate.utf8.count / 3) else { continue }
      if distance < best?.distance ?? Int.max { best = (candidate, distance) }
    }
    return best?.name
  }

  /// The candidate that `word` almost certainly stands for: apart from case, hyphens and underscores, they differ by
  /// at most one change. The first of several such, unless a later one needs no change.
  package static func find(misspelled word: String, among candidates: [String]) -> String? {
    func letters(_ text: String) -> [UInt8] {
      Array(text.lowercased().filter { $0 != "-" && $0 != "_" }.utf8)
    }
    let written: [UInt8] = letters(word)
    guard written.count <= lengthMax else { return nil }
    return candidates.first { letters($0) == written }
      ?? candidates.first { distance(letters($0), written) == 1 }
  }

  /// ` Did you mean ...?`, with a space in front, to be appended to an error message; empty when no
  /// name is near.
  package static func hint(
    for word: String,
    among candidates: [String],
    prefix: String = ""
  ) -> String {
    find(word, among: candidates).map { " Did you mean \(prefix)\($0)?" } ?? ""
  }

  /// The number of bytes that must be inserted, deleted, replaced or swapped with their neighbour to
  /// turn one word into the other.
  static func distance(_ left: [UInt8], _ right: [UInt8]) -> Int {
    var beforeLast: [Int] = []
    var last = Array(0...right.count)
    for row in left.indices {
      var current = [row + 1]
      for column in right.indices {
        let change = left[row] == right[column] ? 0 : 1
        var cost = min(last[column] + change, last[column + 1] + 1, current[column] + 1)
        if row > 0, column > 0, left[row] == right[column - 1], left[row - 1] == right[column] {
          cost = min(cost, beforeLast[column - 1] + 1)
        }
        current.append(cost)
      }
      beforeLast = last
      last = current
    }
    return last[right.count]
  }
}
