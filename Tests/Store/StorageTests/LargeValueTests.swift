import MartletBase
import MartletSimulatedDisks
import MartletStorage
import Testing

@Suite struct LargeValueTests {
  @Test func theMemtableKeepsTheBufferOfALargeValue() throws {
    let store = TieredStorage(over: MemoryStorage())
    var records: [ChangeRevision: Record] = [:]
    var buffers: [ChangeRevision: UnsafeRawPointer] = [:]
    for (index, length) in [10, 32_767, 32_768, 10, 1_500_000, 100_000, 0].enumerated() {
      let revision = ChangeRevision(main: Int64(index + 1), sub: 0)
      let record = Record(tombstone: index == 5, bytes: testValue(revision, length: length))
      records[revision] = record
      store.append(revision, tombstone: record.tombstone) { writer in
        record.bytes.withUnsafeBytes { writer.append($0) }
        if length >= 32_768 { buffers[revision] = writer.bytes.baseAddress }
      }
    }
    // A buffer that had only been copied would have been used again.
    #expect(Set(buffers.values).count == 3)
    let reader = store.makeReader()
    reader.begin()
    for (revision, record) in records { #expect(try reader.record(of: revision) == record) }
    reader.end()
    try store.flush()
    #expect(try store.base.contents() == records)
  }

  @Test func theHeapIsTrimmedOnceAfterALargeBacklog() {
    var policy = HeapTrimPolicy(memory: .unlimited)
    let megabytes = [(8, 0), (30, 30), (30, 0), (8, 100), (100, 30), (30, 2), (2, 0), (8, 0)]
    let trims = megabytes.map { policy.noteFlush(bytes: $0.0 << 20, remainingBytes: $0.1 << 20) }
    #expect(trims == [false, false, false, false, false, true, false, false])
    policy.noteFreed(bytes: 100 << 20)
    #expect(
      (0..<2).map { _ in policy.noteFlush(bytes: 8 << 20, remainingBytes: 0) } == [true, false]
    )
  }
}
