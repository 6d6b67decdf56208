import MartletBase
import MartletProto
import MartletReplica

/// Makes random requests for a few keys, so that they often concern the same ones.
struct RequestMaker {
  let keyCount: Int

  private func key(_ number: Int) -> [UInt8] { Array("key-\(number)".utf8) }

  static let leaseCount = 6

  func lease(_ random: inout SeededGenerator) -> Int64 {
    Int64(random.below(Self.leaseCount)) + 1
  }

  /// The granted time of a lease: sometimes a few seconds, sometimes long enough for checkpoints.
  private func grantedSeconds(_ random: inout SeededGenerator) -> Int64 {
    Int64(random.oneIn(2) ? 2 + random.below(20) : 400 + random.below(3000))
  }

  func randomKey(_ random: inout SeededGenerator) -> [UInt8] {
    key(random.below(keyCount))
  }

  func make(revision: Int64, _ random: inout SeededGenerator) -> ClientRequest {
    switch random.below(24) {
    case 0..<10: return .put(put(randomKey(&random), &random))
    case 10..<13: return .deleteRange(delete(&random))
    case 13..<19: return .txn(txn(revision: revision, &random))
    case 20, 21:
      let seconds = random.oneIn(30) ? 9_000_000_001 : grantedSeconds(&random)
      return .leaseGrant(.init(ttl: seconds, id: lease(&random)))
    case 22: return .leaseRevoke(.init(id: lease(&random)))
    case 23:
      let checkpoint = Etcdserverpb.LeaseCheckpoint(id: lease(&random))
      let request = Etcdserverpb.LeaseCheckpointRequest(checkpoints: [checkpoint])
      return .proposal(.leaseCheckpoint, request.encoded(), nil)
    default:
      // Occasionally the revision is one that must be refused.
      let target = revision - Int64(random.below(30)) + (random.oneIn(5) ? 10 : 0)
      let request = Etcdserverpb.CompactionRequest(revision: target, physical: random.oneIn(2))
      return .proposal(.compaction, request.encoded(), nil)
    }
  }

  private func put(
    _ key: [UInt8],
    _ random: inout SeededGenerator
  ) -> Etcdserverpb.PutRequest {
    Etcdserverpb.PutRequest(
      key: key,
      value: value(&random, countMax: random.oneIn(30) ? 4000 : 100),
      lease: random.oneIn(3) ? lease(&random) : 0,
      prevKV: random.oneIn(4)
    )
  }

  private func value(_ random: inout SeededGenerator, countMax: Int) -> [UInt8] {
    let byte = UInt8(random.below(4))
    return [UInt8](repeating: byte, count: random.oneIn(3) ? 2 : random.below(countMax))
  }

  private func delete(
    _ random: inout SeededGenerator
  ) -> Etcdserverpb.DeleteRangeRequest {
    var request = Etcdserverpb.DeleteRangeRequest(
      key: randomKey(&random),
      prevKV: random.oneIn(3)
    )
    if random.oneIn(4) { request.rangeEnd = random.oneIn(4) ? [0] : randomKey(&random) }
    return request
  }

  /// The operations of a branch have different keys, as a txn requires.
  private func txn(
    revision: Int64,
    _ random: inout SeededGenerator
  ) -> Etcdserverpb.TxnRequest {
    var request = Etcdserverpb.TxnRequest()
    for _ in 0..<random.below(3) { request.compare.append(compare(revision, &random)) }
    request.success = branch(revision, &random)
    request.failure = branch(revision, &random)
    return request
  }

  private func compare(
    _ revision: Int64,
    _ random: inout SeededGenerator
  ) -> Etcdserverpb.Compare {
    let near = max(0, revision - Int64(random.below(20)))
    var compare = Etcdserverpb.Compare(key: randomKey(&random))
    compare.result = .init(rawValue: Int32(random.below(4)))
    switch random.below(4) {
    case 0:
      compare.target = .version
      compare.targetUnion = .version(Int64(random.below(4)))
    case 1:
      compare.target = .mod
      compare.targetUnion = .modRevision(near)
    case 2:
      compare.target = .create
      compare.targetUnion = .createRevision(random.oneIn(2) ? 0 : near)
    default:
      compare.target = .value
      compare.result = random.oneIn(2) ? .equal : .notEqual
      compare.targetUnion = .value(value(&random, countMax: 3))
    }
    return compare
  }

  private func branch(
    _ revision: Int64,
    _ random: inout SeededGenerator
  ) -> [Etcdserverpb.RequestOp] {
    var keys = (0..<keyCount).shuffled(using: &random)
    return (0..<random.below(4)).map { _ in
      let key = key(keys.removeLast())
      switch random.below(4) {
      case 0, 1: return .init(request: .requestPut(put(key, &random)))
      case 2: return .init(request: .requestDeleteRange(.init(key: key, prevKV: random.oneIn(2))))
      default:
        var range = Etcdserverpb.RangeRequest(key: key, rangeEnd: random.oneIn(2) ? [0] : [])
        // Some of these revisions are compacted by then, or do not exist yet.
        if random.oneIn(4) { range.revision = max(1, revision + 2 - Int64(random.below(40))) }
        return .init(request: .requestRange(range))
      }
    }
  }
}
