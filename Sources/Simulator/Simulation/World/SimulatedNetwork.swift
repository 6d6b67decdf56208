import MartletBase

/// The links between machines: how likely messages are lost or duplicated, and how long they take.
struct SimulatedNetwork {
  /// One direction between two machines.
  struct Link {
    var isCut = false
    /// One in this many messages is lost; 0 means none.
    var lossOneIn = 0
    var duplicateOneIn = 0
    var delayMaxMicroseconds = 2000
  }

  static let delayMinMicroseconds = 100

  /// The most machines that one run may have.
  static let nodesMax = 14

  private var links = Array(repeating: Array(repeating: Link(), count: nodesMax), count: nodesMax)
  /// The number of the current stream in each direction. What was sent on an earlier stream never arrives.
  private var streams = Array(repeating: Array(repeating: 0, count: nodesMax), count: nodesMax)
  /// The number of machines so far. Faults affect only their links, so a new machine begins with working ones.
  var nodeCount: Int

  init(count: Int) {
    nodeCount = count
  }

  func stream(from: Int, to: Int) -> Int { streams[from][to] }

  func isCut(from: SimulatedNode, to: SimulatedNode) -> Bool { links[from.number][to.number].isCut }

  mutating func heal() { setAll { $0 = Link() } }

  /// The delays in nanoseconds after which copies of a message arrive; empty when the message is lost.
  /// Messages overtake each other.
  func delays(from: Int, to: Int, _ random: inout SeededGenerator) -> [UInt64] {
    let link = links[from][to]
    if link.isCut || (link.lossOneIn > 0 && random.oneIn(link.lossOneIn)) { return [] }
    func delay() -> UInt64 {
      UInt64(Self.delayMinMicroseconds + random.below(link.delayMaxMicroseconds)) * 1000
    }
    var delays = [delay()]
    if link.duplicateOneIn > 0, random.oneIn(link.duplicateOneIn) {
      delays.append(delay() * 3)
    }
    return delays
  }

  // MARK: Faults

  /// Breaks the streams between two machines in both directions. There are no new ones until `join`.
  mutating func breakStreams(_ one: Int, _ other: Int) {
    for (from, to) in [(one, other), (other, one)] {
      links[from][to].isCut = true
      streams[from][to] += 1
    }
  }

  mutating func join(_ one: Int, _ other: Int) {
    links[one][other].isCut = false
    links[other][one].isCut = false
  }

  mutating func cut(where isAffected: (_ from: Int, _ to: Int) -> Bool) {
    for from in 0..<nodeCount {
      for to in 0..<nodeCount where isAffected(from, to) { links[from][to].isCut = true }
    }
  }

  mutating func delayLinks(of node: Int, microsecondsMax: Int) {
    for other in 0..<nodeCount {
      links[node][other].delayMaxMicroseconds = microsecondsMax
      links[other][node].delayMaxMicroseconds = microsecondsMax
    }
  }

  mutating func setAll(_ change: (inout Link) -> Void) {
    for from in 0..<nodeCount {
      for to in 0..<nodeCount { change(&links[from][to]) }
    }
  }
}
