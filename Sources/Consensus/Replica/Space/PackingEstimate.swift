/// Estimates the size that a defragmentation would leave, so that none is repeated in vain.
///
/// The size in use assumes that records share pages with others of their length. A rewrite keeps them in the order of their revisions,
/// where some sequences of lengths leave almost half of each page empty. Only a rewrite shows how much.
package struct PackingEstimate: Sendable {
  /// The occupied pages as a multiple of the size in use, at their best since the last rewrite.
  private var factor: Double = 1

  package init() {}

  /// To be called regularly, with the current sizes.
  package mutating func bytesAfterRewrite(inUse: Int, occupied: Int) -> Int {
    factor = min(factor, Self.factor(inUse: inUse, occupied: occupied))
    return Int(Double(inUse) * factor)
  }

  /// Notes the sizes after a rewrite.
  package mutating func noteRewrite(inUse: Int, occupied: Int) {
    factor = Self.factor(inUse: inUse, occupied: occupied)
  }

  private static func factor(inUse: Int, occupied: Int) -> Double {
    max(1, Double(occupied) / Double(max(1, inUse)))
  }
}
