import Synchronization

/// Counts the bytes of larger answers that are being made or wait to be sent, over all connections, so that
/// clients that ask for much and read slowly cannot fill the memory. Beyond the bound answers wait for their
/// turn, see `ResponseScheduler`. Thread-safe.
package final class ResponseBudget: Sendable {
  private let bytesHeld = Atomic<Int>(0)
  private let bytesMax: Int

  package init(bytesMax: Int) {
    self.bytesMax = bytesMax
  }

  /// Whether there is room for another answer.
  var isOpen: Bool { bytesHeld.load(ordering: .relaxed) < bytesMax }

  /// Whether so few responses are in progress that each may trade memory for speed. The bound is half of what one
  /// connection may buffer.
  var hasSpareRoom: Bool { bytes + 2 * Self.largePieceBytes < bytesMax / 16 }

  /// How many bytes of a response to make at a time: few while the bound is reached.
  var pieceBytes: Int {
    if hasSpareRoom { return Self.largePieceBytes }
    return isOpen ? ResponseScheduler.responseBytes / 2 : Self.smallPieceBytes
  }

  /// Holds a pair with a value of 1 MiB, which would otherwise be copied into the cache for the following pieces.
  private static let largePieceBytes = 1088 << 10
  private static let smallPieceBytes = 32 << 10

  /// The bytes held now.
  package var bytes: Int { bytesHeld.load(ordering: .relaxed) }

  /// Counts the bytes of a response until the returned hold is released, which must happen together
  /// with those bytes. The turn in which the response was made lasts as long.
  func hold(_ bytes: Int, with turn: ResponseScheduler.Turn? = nil) -> Hold {
    bytesHeld.wrappingAdd(bytes, ordering: .relaxed)
    return Hold(self, bytes, turn)
  }

  /// Like `hold`, for a response that is about to be made as a whole. Returns nil if it exceeds the share of a turn, and
  /// other responses have exhausted the budget.
  func reserve(_ bytes: Int) -> Hold? {
    let earlier: Int = bytesHeld.wrappingAdd(bytes, ordering: .relaxed).oldValue
    let hold = Hold(self, bytes, nil)
    return bytes <= ResponseScheduler.responseBytes || earlier < bytesMax ? hold : nil
  }

  final class Hold: Sendable {
    private let budget: ResponseBudget
    private let bytes: Int
    private let turn: ResponseScheduler.Turn?

    fileprivate init(_ budget: ResponseBudget, _ bytes: Int, _ turn: ResponseScheduler.Turn?) {
      self.budget = budget
      self.bytes = bytes
      self.turn = turn
    }

    deinit {
      budget.bytesHeld.wrappingSubtract(bytes, ordering: .relaxed)
    }
  }
}
