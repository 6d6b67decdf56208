import MartletProto

/// The keys of a prefix in a backup, as `martletutl backup get` wrote them to a file.
///
/// An undo deletes the keys that are missing here, so the whole file is verified first.
package struct BackupKeys: Sendable {
  /// The revision that was restored.
  package let revision: Int64
  package let clusterID: UInt64
  let keyCount: Int
  let pages: PageFile

  /// `revision` is the one that was requested, or nil for a time. Throws unless the file is complete.
  package init(verifying file: TemporaryFile, prefix: [UInt8], revision: Int64?) throws(InputError)
  {
    pages = PageFile(file)
    var reader = pages
    var header: Etcdserverpb.ResponseHeader?
    var lastKey: [UInt8] = []
    var count = 0
    var isComplete = false
    while let page = try reader.next() {
      guard !isComplete else { throw InputError(.content, "there is data after the last page") }
      guard let own = page.header, own.revision > 0, own == header ?? own else {
        throw InputError(.content, "the pages do not have one revision")
      }
      for pair in page.kvs {
        guard pair.key.starts(with: prefix), lastKey.lexicographicallyPrecedes(pair.key) else {
          throw InputError(.content, "the key \(KeyText.quoted(pair.key)) is out of place")
        }
        lastKey = pair.key
      }
      header = own
      count += page.kvs.count
      isComplete = !page.more
    }
    guard isComplete, let header else { throw InputError(.content, "the last page is missing") }
    if let revision, revision != header.revision {
      throw InputError(.content, "it has revision \(header.revision) instead of \(revision)")
    }
    self.revision = header.revision
    clusterID = header.clusterID
    keyCount = count
  }
}
