import MartletBase
package import MartletProto
import MartletStorage

/// A page of a list whose client is likely to request the following page next.
package struct ListPage: Sendable {
  fileprivate let key: [UInt8]
  fileprivate let rangeEnd: [UInt8]
  fileprivate let limit: Int
  fileprivate let revision: Int64

  /// Nil unless the request continues a list. Clients do so from the last key of the previous page with a zero byte appended. A
  /// first page does not count, because many clients want no other.
  package init?(continuing request: Etcdserverpb.RangeRequest.View) {
    guard request.key.count > 1, request.key.last == 0, !request.rangeEnd.isEmpty,
      (1...Int64(StoreReader.chunkKeysMax)).contains(request.limit), !request.countOnly,
      !request.keysOnly, !request.needsGathering
    else { return nil }
    key = [UInt8](request.key)
    rangeEnd = [UInt8](request.rangeEnd)
    limit = Int(request.limit)
    revision = request.revision
  }
}

extension Store {
  /// A page counts as resident if this many of its first pairs are.
  private static let readAheadSamples = 16

  /// Loads and decompresses the pairs of the page after `page` while the client is busy with that one, unless they are in
  /// memory. Waits for the disk. Any thread, with a reader of its own.
  package func readAhead(after page: ListPage, reader: StoreReader) {
    try? withOneContext(reader) { context in
      let wanted = page.revision > 0 ? page.revision : context.revision
      guard wanted >= context.compacted, wanted <= context.revision else { return }
      var revisions: [ChangeRevision] = []
      page.key.withUnsafeBytes { key in
        page.rangeEnd.withUnsafeBytes { end in
          let span = KeySpan(key: key, rangeEnd: end)
          guard context.resolve(span, at: wanted, limit: page.limit, continuing: false) else {
            return
          }
          var read = PairRead(span: span, revision: wanted, limit: page.limit)
          read.bytesMax = storage.memory.readAheadBytesMax
          context.forEachChange(of: read, continuing: true) { revision in
            revisions.append(revision)
            return true
          }
        }
      }
      if revisions.prefix(Self.readAheadSamples).allSatisfy(reader.isResident) { return }
      var loader = PairLoader(reader, decompresses: true)
      for revision in revisions { loader.add(revision) }
      loader.finishBatch()
    }
  }
}
