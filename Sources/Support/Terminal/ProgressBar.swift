import Glibc
import Synchronization

/// A progress bar on standard error. Nothing is written when standard error is not a terminal that can
/// redraw a line.
///
/// The bar never moves backwards. When the work is done, the bar stays on the screen and later output
/// begins on a new line.
package final class ProgressBar: Sendable {
  package enum Unit: Sendable {
    case bytes, items
  }

  private struct State {
    var done: UInt64 = 0
    var total: UInt64 = 0
    /// The largest share of the work reported as done so far, from 0 to 1.
    var share = 0.0
    /// When the bar was last drawn; nil before it is first drawn and after it has ended.
    var lastDrawn: ContinuousClock.Instant?
  }

  private let title: String
  private let unit: Unit
  private let isShown: Bool
  private let start = ContinuousClock().now
  private let state = Mutex(State())

  private static let width = 24
  private static let interval = Duration.milliseconds(100)
  private static let startOfLine = "\r\u{1B}[K"

  /// Pass false for `isWanted` when the user asked for machine-readable output: then nothing is drawn,
  /// even on a terminal.
  package init(_ title: String, in unit: Unit, isWanted: Bool = true) {
    self.title = title
    self.unit = unit
    isShown = isWanted && Self.canDraw
  }

  private static var canDraw: Bool {
    isatty(STDERR_FILENO) == 1 && getenv("TERM").map { String(cString: $0) } != "dumb"
  }

  /// Reports that `done` of `total` is done. The bar is drawn at the first call and then at most ten
  /// times a second. `total` may change between calls and is 0 while it is unknown.
  package func show(_ done: UInt64, of total: UInt64) {
    guard isShown else { return }
    state.withLock { state in
      state.done = done
      state.total = total
      if total > 0 { state.share = max(state.share, min(1, Double(done) / Double(total))) }
      let now = ContinuousClock().now
      if let last = state.lastDrawn, last.duration(to: now) < Self.interval { return }
      state.lastDrawn = now
      draw(state, start.duration(to: now))
    }
  }

  /// Ends the bar after success: it is drawn full.
  package func finish() {
    end { state in
      state.share = 1
      state.done = max(state.done, state.total)
      state.total = state.done
      draw(state, .zero)
    }
  }

  /// Ends the bar after a failure: it stays as it was last drawn.
  package func abandon() { end { _ in } }

  private func end(_ body: (inout State) -> Void) {
    state.withLock { state in
      guard state.lastDrawn != nil else { return }
      body(&state)
      state.lastDrawn = nil
      StandardError.write("\n")
    }
  }

  private func draw(_ state: State, _ elapsed: Duration) {
    StandardError.write(
      Self.startOfLine
        + Self.line(title, unit, state.done, of: state.total, share: state.share, elapsed)
    )
  }

  /// The text of the bar, such as `saving [======            ] 25 %  12 kB of 48 kB, 3 s left`.
  package static func line(
    _ title: String,
    _ unit: Unit,
    _ done: UInt64,
    of total: UInt64,
    share: Double,
    _ elapsed: Duration
  ) -> String {
    let filled = Int(share * Double(width))
    let bar = String(repeating: "=", count: filled) + String(repeating: " ", count: width - filled)
    func text(_ count: UInt64) -> String { unit == .bytes ? ByteCount.text(count) : "\(count)" }
    var line = "\(title) [\(bar)] \(Int(share * 100)) %  \(text(done))"
    guard done < total else { return line }
    line += " of \(text(total))"
    if share > 0 {
      let seconds = elapsed / .seconds(1) * (1 - share) / share
      line += ", \(Int(seconds.rounded(.up))) s left"
    }
    return line
  }
}

extension ProgressBar {
  /// Shows a bar while `work` runs, and reads the progress from `done` ten times a second.
  package static func follow<Value>(
    _ title: String,
    in unit: Unit,
    of total: UInt64,
    isWanted: Bool,
    done: @escaping @Sendable () -> UInt64,
    _ work: () async throws -> Value
  ) async throws -> Value {
    let bar = ProgressBar(title, in: unit, isWanted: isWanted)
    let drawing = Task {
      while !Task.isCancelled {
        bar.show(min(done(), total), of: total)
        try? await Task.sleep(for: interval)
      }
    }
    do {
      let value = try await work()
      drawing.cancel()
      await drawing.value
      bar.finish()
      return value
    } catch {
      drawing.cancel()
      await drawing.value
      bar.abandon()
      throw error
    }
  }
}
