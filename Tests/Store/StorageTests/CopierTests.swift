import MartletBase
import MartletStorage
import MartletTestSupport
import Testing

@Suite(.tags(.threads))
struct CopierTests {
  /// The store is large enough for helper threads, and its first dictionary is trained on the deleted values.
  @Test(.optimizedBuild) func aDefragmentationKeepsTheValuesButNotTheDictionaries() throws {
    let directory = TemporaryDirectory()
    let base = try LMDBStorage(path: directory.file("store"), options: Format.plain.options)
    let store = TieredStorage(over: base)
    let revisions = (1...3000).map { ChangeRevision(main: $0, sub: 0) }
    let kept = compressibleValue(.first, length: 12_000)
    let secret = kept.map { $0 - 32 }
    func record(_ revision: ChangeRevision) -> Record {
      let text = revision.main <= 200 ? secret : revision.main % 9 == 0 ? [] : kept
      return Record(tombstone: text.isEmpty, bytes: text + testValue(revision, length: 100))
    }
    func hasSecret() -> Bool { file(base.path, contains: Array(secret[5000..<5032])) }
    for revision in revisions { store.append(revision, record(revision)) }
    try store.flush()
    try base.commit(RevisionBatch(deletions: revisions[..<200]))
    #expect(hasSecret())
    let ratio = base.compressionRatio
    try base.defragment()
    let content = try base.contents()
    #expect(content.count == 2800 && content.allSatisfy { $1 == record($0) })
    #expect(!hasSecret() && base.compressionRatio < ratio)
  }
}
