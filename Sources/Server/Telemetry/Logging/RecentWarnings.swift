import MartletBase
package import MartletProto
import Synchronization

/// The latest warnings and errors of the server's log, for the debug bundle. Thread-safe.
///
/// It keeps only their messages. Keys, values and secrets can only be in a line's fields.
package enum RecentWarnings {
  private static let countMax: Int = 40
  private static let charactersMax: Int = 300

  /// One for each message, the most recent last.
  private static let entries = Mutex<[Martletpb.LoggedWarning]>([])

  package static var all: [Martletpb.LoggedWarning] { entries.withLock { $0 } }

  static func note(_ message: String, level: String) {
    let text = String(message.prefix(charactersMax))
    let now: Int64 = Timestamp.now.milliseconds
    entries.withLock { entries in
      var entry = Martletpb.LoggedWarning(message: text, level: level, firstTime: now)
      if let place = entries.firstIndex(where: { $0.message == text }) {
        entry = entries.remove(at: place)
      }
      entry.lastTime = now
      entry.count += 1
      entries = entries.suffix(countMax - 1) + [entry]
    }
  }
}
