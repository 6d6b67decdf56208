import DequeModule
import MartletBase

/// The messages with entries that are under way to one peer, oldest first.
package struct Inflights: Sendable {
  private var messages: Deque<Message> = []
  private(set) var bytes = 0

  private struct Message {
    var lastIndex: LogIndex
    var bytes: Int
  }

  package var count: Int { messages.count }

  /// Whether no further message may be sent. The last message may exceed the limit in bytes.
  func isFull(messagesMax: Int, bytesMax: Int) -> Bool {
    messages.count >= messagesMax || bytes >= bytesMax
  }

  /// Notes that a message was sent whose last entry is `lastIndex`.
  mutating func add(lastIndex: LogIndex, bytes added: Int) {
    messages.append(Message(lastIndex: lastIndex, bytes: added))
    bytes += added
  }

  /// Removes the messages that end at or before `index`, since they have arrived.
  mutating func release(through index: LogIndex) {
    while let first = messages.first, first.lastIndex <= index {
      bytes -= first.bytes
      messages.removeFirst()
    }
  }

  /// Forgets the oldest message, so that one more may be sent.
  mutating func releaseFirst() {
    guard let first = messages.popFirst() else { return }
    bytes -= first.bytes
  }

  mutating func removeAll() {
    messages.removeAll()
    bytes = 0
  }
}
