import DequeModule
package import MartletRaft

/// The messages that wait for one stream to a peer, bounded in number and bytes.
package struct OutboundQueue {
  private var messages: Deque<RaftMessage> = []
  private let messagesMax: Int
  private let bytesMax: Int
  /// The bytes of the waiting messages, as of `weight(of:)`.
  package private(set) var bytes = 0

  package var count: Int { messages.count }
  package var isEmpty: Bool { count == 0 }

  /// The bytes that a message counts besides its entries.
  static let messageOverheadBytes = 128

  package init(messagesMax: Int, bytesMax: Int) {
    self.messagesMax = messagesMax
    self.bytesMax = bytesMax
  }

  package static func weight(of message: RaftMessage) -> Int {
    var bytes = messageOverheadBytes
    for entry in message.entries { bytes += entry.size }
    if case .refused(_, let handles)? = message.proposal?.content { bytes += handles.count * 8 }
    return bytes
  }

  /// Returns false, and drops the message, when the queue is full. An empty queue accepts any message.
  package mutating func append(_ message: RaftMessage) -> Bool {
    let weight = Self.weight(of: message)
    guard isEmpty || (count < messagesMax && bytes + weight <= bytesMax) else { return false }
    messages.append(message)
    bytes += weight
    return true
  }

  /// Takes the oldest messages, up to `batchBytesMax` bytes, but at least one.
  package mutating func takeBatch(bytesMax batchBytesMax: Int) -> [RaftMessage] {
    var taken = 0
    var count = 0
    while count < messages.count {
      let weight = Self.weight(of: messages[count])
      if count > 0 && taken + weight > batchBytesMax { break }
      taken += weight
      count += 1
    }
    bytes -= taken
    return (0..<count).map { _ in messages.removeFirst() }
  }

  /// Removes all but proposals.
  package mutating func keepProposals() {
    messages.removeAll { $0.kind != .propose }
    bytes = messages.reduce(0) { $0 + Self.weight(of: $1) }
  }

  package mutating func removeAll() {
    messages.removeAll()
    bytes = 0
  }
}
