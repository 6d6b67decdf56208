import Glibc
import Synchronization

/// The number of calls that have ended on all event loops.
final class ProgressCounter: Sendable {
  private let count = Atomic<Int>(0)

  func add(_ amount: Int) {
    count.wrappingAdd(amount, ordering: .relaxed)
  }

  var value: Int { count.load(ordering: .relaxed) }
}

/// A progress bar on standard error. Draws nothing when that is not a terminal.
struct LoadProgressBar: Sendable {
  let total: Int
  let counter: ProgressCounter

  private static let widthColumns = 40
  private static let drawMilliseconds = 200

  /// Draws the bar until the task is cancelled.
  func run() async {
    guard isatty(STDERR_FILENO) == 1 else { return }
    while !Task.isCancelled {
      draw()
      try? await Task.sleep(for: .milliseconds(Self.drawMilliseconds))
    }
    draw()
    write("\n")
  }

  private func draw() {
    let done = min(counter.value, total)
    let filled = done * Self.widthColumns / total
    let bar =
      String(repeating: "#", count: filled)
      + String(repeating: "-", count: Self.widthColumns - filled)
    write("\r[\(bar)] \(done * 100 / total) % \(done) of \(total)")
  }

  private func write(_ text: String) {
    var text = text
    text.withUTF8 { _ = Glibc.write(STDERR_FILENO, $0.baseAddress, $0.count) }
  }
}
