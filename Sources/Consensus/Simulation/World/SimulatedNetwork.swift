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

  private(set) var links: [[Link]] = []
  /// The number of the current stream in each direction. What was sent on an earlier stream never arrives.
  private var streams: [[Int]] = []

  init(count: Int) {
    resize(count)
  }

  /// Makes room for more machines.
  mutating func resize(_ count: Int) {
    for row in links.indices {
      while links[row].count < count { links[row].append(Link()) }
    }
    while links.count < count { links.append(Array(repeating: Link(), count: count)) }
    for row in streams.indices {
      while streams[row].count < count { streams[row].append(0) }
    }
    while streams.count < count { streams.append(Array(repeating: 0, count: count)) }
  }

  func stream(from: Int, to: Int) -> Int { streams[from][to] }

  mutating func heal() {
    for from in links.indices {
      for to in links.indices { links[from][to] = Link() }
    }
  }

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

  mutating func cut(_ from: Int, _ to: Int) { links[from][to].isCut = true }

  /// Breaks the streams between two machines in both directions. There are no new ones until `join`.
  mutating func breakStreams(_ one: Int, _ other: Int) {
    for (from, to) in [(one, other), (other, one)] {
      cut(from, to)
      streams[from][to] += 1
    }
  }

  mutating func join(_ one: Int, _ other: Int) {
    links[one][other].isCut = false
    links[other][one].isCut = false
  }

  /// Cuts every link between the two sides.
  mutating func part(_ isOnOneSide: [Bool]) {
    for from in links.indices {
      for to in links.indices where isOnOneSide[from] != isOnOneSide[to] { cut(from, to) }
    }
  }

  mutating func setAll(_ change: (inout Link) -> Void) {
    for from in links.indices {
      for to in links.indices { change(&links[from][to]) }
    }
  }
}
