import Foundation
import MartletBoltFile
import MartletInternalProto
import MartletOfflineTools
import MartletProto
import Testing

/// Databases as other releases of etcd write them, and contradictory ones.
@Suite struct ContentTests {
  private let directory = TemporaryDirectory()

  private typealias Records = [(key: [UInt8], value: [UInt8])]

  private func revision(_ main: Int64, sub: Int64 = 0, mark: String = "") -> [UInt8] {
    func bytes(_ number: Int64) -> [UInt8] { withUnsafeBytes(of: number.bigEndian) { Array($0) } }
    return bytes(main) + Array("_".utf8) + bytes(sub) + Array(mark.utf8)
  }

  private func pair(_ main: Int64, key: String = "k") -> [UInt8] {
    Mvccpb.KeyValue(
      key: Array(key.utf8),
      createRevision: main,
      modRevision: main,
      version: 1,
      value: Array("v\(main)".utf8)
    ).encoded()
  }

  private func number(_ value: UInt64) -> [UInt8] {
    withUnsafeBytes(of: value.bigEndian) { Array($0) }
  }

  /// A database with these buckets and those that etcd always makes.
  private func database(_ buckets: [String: Records]) throws -> SnapshotSource {
    var all = buckets
    for name in ["key", "meta"] where all[name] == nil { all[name] = [] }
    return try file(all)
  }

  private func file(_ buckets: [String: Records]) throws -> SnapshotSource {
    func put(to writer: BoltWriter) throws -> BoltLayout {
      for (name, records) in buckets.sorted(by: { $0.key < $1.key }) {
        writer.beginBucket(name)
        for (key, value) in records { try writer.put(key, value) }
        try writer.endBucket()
      }
      return try writer.finish()
    }
    let writer = BoltWriter(try put(to: BoltWriter()))
    _ = try put(to: writer)
    var bytes: [UInt8] = []
    writer.take(.max) { bytes += $0 }
    return try SnapshotSource(path: directory.write(bytes, to: "\(UUID().uuidString).db"))
  }

  private func bring(_ source: SnapshotSource) throws -> (RestoreSummary, String) {
    let target = directory.file(UUID().uuidString)
    let own = plan(target) { $0.skipsHashCheck = true }
    return (try SnapshotRestore.run(source, own, quiet), target)
  }

  private func flaw(_ buckets: [String: Records]) throws -> String {
    do {
      _ = try bring(try database(buckets))
      return "nothing was thrown"
    } catch {
      return "\(error)"
    }
  }

  @Test func release36WithARaisedRevision() throws {
    let source = try database([
      "cluster": [(Array("clusterVersion".utf8), Array("3.6.0".utf8))],
      "key": [
        (revision(2), pair(2)), (revision(3), pair(3, key: "l")),
        // etcdutl raises the revision by a record like this.
        (revision(1_000_003), []),
      ],
      "members_removed": [(Array("8e9e05c52164694d".utf8), Array("removed".utf8))],
      "meta": [
        (Array("confState".utf8), Array(#"{"voters":[7],"auto_leave":false}"#.utf8)),
        (Array("consistent_index".utf8), number(99)),
        (Array("scheduledCompactRev".utf8), revision(1_000_003)),
        (Array("storageVersion".utf8), Array("3.6.0".utf8)), (Array("term".utf8), number(7)),
      ],
    ])
    let (summary, target) = try bring(source)
    #expect(summary.revision == 1_000_003)
    #expect(summary.compacted == 1_000_003)
    let store = try OfflineStore(.dataDirectory(target), quiet)
    let figures = try store.figures()
    #expect(figures.appliedIndex == 99)
    #expect(figures.appliedTerm == 7)
    #expect(figures.compactionFinished == -1)
    #expect(try pairs(of: store).map(\.modRevision) == [2, 3])
  }

  /// The status counts keys for a file of etcd 3.6, and the records of all buckets for older ones,
  /// as the tools of each release do.
  @Test func theStatusIsThatOfTheReleaseThatWroteTheFile() throws {
    let deletion = Mvccpb.KeyValue(key: Array("l".utf8)).encoded()
    let keys: Records = [
      (revision(2), pair(2)), (revision(3), pair(3, key: "l")), (revision(4), pair(4)),
      (revision(5, mark: "t"), deletion), (revision(6), pair(6, key: "m")),
    ]
    let version = (key: Array("storageVersion".utf8), value: Array("3.6.0".utf8))
    let newer = try SnapshotStatus(of: try database(["key": keys, "meta": [version]]), quiet)
    #expect(newer.recordCount == 2)
    #expect(newer.storageVersion == "3.6.0")
    #expect(newer.revision == 6)
    let older = try SnapshotStatus(of: try database(["key": keys]), quiet)
    #expect(older.recordCount == 5)
    #expect(older.storageVersion.isEmpty)
  }

  @Test func aCompactionThatTookTheNewestRevisionDoesNotLowerIt() throws {
    let source = try database([
      "key": [(revision(2), pair(2))],
      "meta": [
        (Array("finishedCompactRev".utf8), revision(40)),
        (Array("scheduledCompactRev".utf8), revision(40)),
      ],
    ])
    let (summary, target) = try bring(source)
    #expect(summary.revision == 40)
    // Exporting and importing it again does not lower the revision either.
    let back = directory.file("back.db")
    _ = try EtcdExport.run(try OfflineStore(.dataDirectory(target), quiet), to: back, quiet)
    #expect(try bring(SnapshotSource(path: back)).0.revision == 40)
  }

  @Test func aNewStoreIsRevisionOne() throws {
    let (summary, target) = try bring(try database([:]))
    #expect(summary.revision == 1)
    #expect(summary.compacted == -1)
    let figures = try OfflineStore(.dataDirectory(target), quiet).figures()
    #expect(figures.appliedIndex == 1)
  }

  @Test func leasesKeepWhatIsLeft() throws {
    let leases: Records = (1...25_000).map { id in
      let lease = Leasepb.Lease(id: Int64(id), ttl: 100, remainingTTL: Int64(id % 50))
      return (number(UInt64(id)), lease.encoded())
    }
    let (summary, target) = try bring(try database(["lease": leases]))
    #expect(summary.leaseCount == 25_000)
    let store = try OfflineStore(.dataDirectory(target), quiet)
    var texts: [String] = []
    try store.forEachRecord { name, _, text in
      if name.hasPrefix("lease.") { texts.append(text) }
    }
    #expect(texts.count == 25_000)
    #expect(texts.contains { $0.hasSuffix("100 s, 7 s left") })
    #expect(try store.figures().appliedIndex == 25_000)
  }

  @Test func contentThatContradictsItselfIsRefused() throws {
    let cases: [([String: Records], String)] = [
      (["key": [(Array("no revision".utf8), [1])]], "a key in bucket \"key\" is not a revision"),
      (["key": [(revision(2, mark: "x"), pair(2))]], "a key in bucket \"key\" is not a revision"),
      (["key": [(revision(2), pair(3))]], "pair has mod revision 3"),
      (["key": [(revision(2), [0xFF, 0xFF])]], "pair cannot be decoded"),
      (["key": [(revision(0), pair(0))]], "the revision is invalid"),
      (["key": [(revision(2, sub: 1 << 40), pair(2))]], "the revision is invalid"),
      (["key": [(revision(2, mark: "t"), [])]], "pair cannot be decoded"),
      (["meta": [(Array("term".utf8), [1])]], "has an invalid term"),
      (["meta": [(Array("consistent_index".utf8), number(.max))]], "has an out-of-range entry"),
      (
        ["meta": [(Array("finishedCompactRev".utf8), [1, 2])]], "has an invalid finishedCompactRev"
      ),
      (["lease": [(number(5), Leasepb.Lease(id: 6, ttl: 1).encoded())]], "has a lease that"),
      (["lease": [(number(5), [0xFF])]], "has a lease that"),
      (["auth": [(Array("authRevision".utf8), [1])]], "has no revision"),
      (["authUsers": [([65], Authpb.User(name: [66]).encoded())]], "has a user that"),
      (["authRoles": [([65], [0xFF])]], "has a role that"),
      (["members": [([65], Array("{".utf8))]], "has a member that"),
    ]
    for (buckets, reason) in cases {
      let said = try flaw(buckets)
      #expect(said.contains("damaged") && said.contains(reason), "\(said)")
    }
  }

  @Test func membersWithTheHighestIDsAreKept() throws {
    let id = UInt64.max - 1
    let json = #"{"id":\#(id),"peerURLs":["http://127.0.0.1:1"],"name":"high"}"#
    let source = try database(["members": [(Array("fffffffffffffffe".utf8), Array(json.utf8))]])
    let own = plan(directory.file("data")) { plan in
      plan.name = "high"
      plan.skipsHashCheck = true
    }
    let summary = try SnapshotRestore.run(source, own, keepsMembers: true, quiet)
    #expect("\(summary.memberID)" == "fffffffffffffffe")
  }

  @Test func aBboltFileOfSomethingElseIsRefused() throws {
    let source = try file(["widgets": []])
    #expect {
      _ = try bring(source)
    } throws: { "\($0)".contains("a bbolt file, but not an etcd database") }
  }
}
