import MartletAuth
import MartletBase
import MartletLease
import MartletReplica
import Testing

/// The check whether a user's permissions cover all keys of a lease.
@Suite struct LeasePermissionTests {
  private let registry = LeaseRegistry()
  private let lease = LeaseID(1)

  init() throws {
    for id in 1...2 as ClosedRange<Int64> {
      _ = try registry.grant(LeaseID(id), seconds: 10, at: LogIndex(1), now: 0)
    }
  }

  private func someKey(_ random: inout SeededGenerator) -> [UInt8] {
    (0...random.below(3)).map { _ in [0x00, 0x61, 0xff][random.below(3)] }
  }

  @Test func decidesLikeACheckOfEachKey() {
    var random = SeededGenerator(seed: 1)
    var attached: Set<[UInt8]> = []
    var permittedCount: Int = 0
    for _ in 0..<3000 {
      let key: [UInt8] = someKey(&random)
      key.withUnsafeBytes { registry.detach($0) }
      attached.remove(key)
      if random.oneIn(2) {
        let target = LeaseID(random.oneIn(3) ? 1 : 2)
        key.withUnsafeBytes { registry.attach($0, to: target) }
        if target == lease { attached.insert(key) }
      }
      let permissions: [Permission] = (0..<random.below(20)).map { _ in
        Permission(.write, key: someKey(&random), rangeEnd: random.oneIn(3) ? [] : someKey(&random))
      }
      let ranges = KeyRanges(permissions)
      let expected: Bool = attached.allSatisfy { key in
        key.withUnsafeBytes { ranges.cover($0, UnsafeRawBufferPointer(start: nil, count: 0)) }
      }
      #expect(registry.allKeys(of: lease, areIn: ranges) == expected, "\(permissions), \(attached)")
      if expected { permittedCount += 1 }
    }
    #expect((100..<2900).contains(permittedCount))
    #expect(registry.findFault() == nil)
  }

  @Test func visitsOneKeyForEachRange() {
    for prefix in ["a/", "c/", "e/"] {
      for number in 0..<1000 {
        Array("\(prefix)\(number)".utf8).withUnsafeBytes { registry.attach($0, to: lease) }
      }
    }
    var visited: [String] = []
    let isAccepted: Bool = registry.checkKeys(of: lease) { key in
      visited.append(String(decoding: key, as: UTF8.self))
      return .accepted(before: [key[0] + 1])
    }
    #expect(isAccepted && visited == ["a/0", "c/0", "e/0"])
    #expect(registry.findFault() == nil)
  }
}
