import MartletBase
import MartletLease
import Testing

/// The registry's tables shrink with the leases and their keys.
@Suite struct LeaseMemoryTests {
  private let registry = LeaseRegistry()

  private func key(_ number: Int) -> [UInt8] { Array("\(100_000 + number)".utf8) }

  private func grant(_ id: Int, seconds: Int = 100) throws {
    _ = try registry.grant(LeaseID(Int64(id)), seconds: Int64(seconds), at: LogIndex(1), now: 0)
  }

  private func attach(_ number: Int, to id: Int) {
    key(number).withUnsafeBytes { registry.attach($0, to: LeaseID(Int64(id))) }
  }

  @Test(arguments: [false, true])
  func detachedKeysLeaveNoSpareMemory(revokes: Bool) throws {
    for id in 1...10 { try grant(id) }
    for number in 0..<5000 { attach(number, to: 1 + number % 10) }
    if revokes {
      for id in 2...10 {
        let keys = registry.revoke(LeaseID(Int64(id)))?.withKeys { $0.map { Array($0) } }
        #expect(keys == stride(from: id - 1, to: 5000, by: 10).map(key))
      }
    } else {
      for number in 0..<5000 where number % 10 != 0 {
        key(number).withUnsafeBytes { registry.detach($0) }
      }
    }
    #expect(registry.findFault() == nil)
    #expect(registry.keys(of: LeaseID(1)) == stride(from: 0, to: 5000, by: 10).map(key))
    #expect(registry.memory.reserved < registry.memory.used / 4 * 5)
  }

  @Test func endedLeasesLeaveNoSpareMemory() throws {
    registry.promote(now: 0, extensionNanoseconds: 0)
    for id in 1...2000 {
      try grant(id, seconds: 3000 - id)
      attach(id, to: id)
    }
    for id in 1...2000 where id % 10 != 0 { _ = registry.revoke(LeaseID(Int64(id))) }
    #expect(registry.findFault() == nil)
    #expect(registry.memory.reserved < registry.memory.used)
    let kept = stride(from: 2000, through: 10, by: -10)
    for id in kept {
      #expect(key(id).withUnsafeBytes { registry.lease(of: $0) } == LeaseID(Int64(id)))
    }
    let expired = registry.takeExpired(now: 1 << 60, leasesMax: .max, keysMax: .max)
    #expect(expired == kept.map { LeaseID(Int64($0)) })
  }
}
