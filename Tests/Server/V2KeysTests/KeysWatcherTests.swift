import Testing

@testable import MartletV2Keys

@Suite struct KeysWatcherTests {
  private func watcher(streams: Bool) -> KeysWatcher {
    KeysWatcher(path: .root, isRecursive: true, streams: streams)
  }

  /// A watch without `stream` ends after its first event.
  @Test func oneEventIsEnoughWithoutAStream() async {
    let watcher = watcher(streams: false)
    #expect(!watcher.take([1]))
    #expect(!watcher.take([2]))
    #expect(await watcher.next() == [1])
    #expect(await watcher.next() == nil)
  }

  /// A client that does not keep up gets the events that are waiting, and then its watch ends.
  @Test(arguments: [(1, 100), (10 << 20, 4)])
  func aSlowClientIsLetGoWithWhatWaits(bytes: Int, count: Int) async {
    let watcher = watcher(streams: true)
    let event = [UInt8](repeating: 1, count: bytes)
    for number in 1...count { #expect(watcher.take(event) == (number < count)) }
    #expect(!watcher.take(event))
    for _ in 1...count { #expect(await watcher.next()?.count == bytes) }
    #expect(await watcher.next() == nil)
  }

  @Test func aClientThatReadsIsKept() async {
    let watcher = watcher(streams: true)
    for number in 0..<250 as Range<UInt8> {
      #expect(watcher.take([number]))
      #expect(await watcher.next() == [number])
    }
    watcher.end()
    #expect(await watcher.next() == nil)
  }
}
