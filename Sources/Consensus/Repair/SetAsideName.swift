import MartletMemberFiles

/// The name of the two directories that hold a set-aside store and log: `damaged`, then `damaged-2` and so on.
package struct SetAsideName: Hashable, Comparable, Sendable, LosslessStringConvertible {
  private let number: Int

  private static let stem = DataDirectory.setAsideName
  private static let numberMax = 1 << 40

  package static let first = SetAsideName(number: 1)

  private init(number: Int) {
    self.number = number
  }

  /// The name that follows all existing ones.
  package init(after existing: [SetAsideName]) {
    number = (existing.max()?.number ?? 0) + 1
  }

  package init?(_ text: String) {
    number = Int(text.dropFirst(Self.stem.count + 1)) ?? 1
    guard (1...Self.numberMax).contains(number), description == text else { return nil }
  }

  package var description: String { number == 1 ? Self.stem : "\(Self.stem)-\(number)" }

  package static func < (left: SetAsideName, right: SetAsideName) -> Bool {
    left.number < right.number
  }
}
