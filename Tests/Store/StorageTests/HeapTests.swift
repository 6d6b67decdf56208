import MartletStorage
import Testing

struct HeapTests {
  @Test(arguments: [("765 406 378 5 0 123 0\n", 28), ("765 406 0 0 0 0 0\n", 0), ("", 0)])
  func mappedFilesNeverCountAsAnonymous(text: String, pages: Int) {
    #expect(Heap.anonymousPages(inStatistics: Array(text.utf8)) == pages)
  }
}
