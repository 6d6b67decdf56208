package import MartletBase

/// Checks of stored pairs that come from elsewhere, before they are in a store.
package enum StoredPair {
  /// The key of an encoded pair or tombstone; nil when it cannot be read.
  package static func key(of encoded: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    KeyValueBytes.key(of: encoded)
  }

  /// Why the bytes cannot be stored at `revision`; nil when they can.
  ///
  /// A pair must have a key and its revision; a tombstone has the key alone. What passes can be read
  /// back by `Store`.
  package static func problem(
    _ encoded: UnsafeRawBufferPointer,
    at revision: ChangeRevision,
    isTombstone: Bool
  ) -> String? {
    guard revision.main > 0, revision.sub >= 0, UInt32(exactly: revision.sub) != nil else {
      return "the revision is invalid"
    }
    guard KeyValueBytes.key(of: encoded) != nil, let pair = KeyValueBytes(encoded) else {
      return "the key-value pair cannot be decoded"
    }
    if isTombstone { return nil }
    guard pair.modRevision == revision.main else {
      return "the key-value pair has mod revision \(pair.modRevision)"
    }
    guard (1...pair.modRevision).contains(pair.createRevision), pair.version >= 1 else {
      return
        "the key-value pair has create revision \(pair.createRevision) and version \(pair.version)"
    }
    return nil
  }
}
