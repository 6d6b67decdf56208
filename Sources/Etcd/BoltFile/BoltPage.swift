/// A run of pages in memory, or the page of an inline bucket. Valid only as long as its bytes.
struct BoltPage {
  /// The page number for error messages. For an inline bucket it is the page that contains the bucket.
  let id: UInt64
  let bytes: UnsafeRawBufferPointer

  /// The kinds of pages in a tree.
  enum Kind {
    case branch
    case leaf
  }

  struct Branch {
    var key: UnsafeRawBufferPointer
    var child: UInt64
  }

  /// The page number in the header.
  var number: UInt64 { bytes.integer(at: 0, as: UInt64.self) }
  var flags: UInt16 { bytes.integer(at: 8, as: UInt16.self) }
  var count: Int { Int(bytes.integer(at: 10, as: UInt16.self)) }

  /// The kind of the page. Throws when it is not a page of a tree, or when its elements do not fit into
  /// it.
  func kind() throws(BoltError) -> Kind {
    guard BoltFormat.pageHeaderBytes + count * BoltFormat.elementBytes <= bytes.count else {
      throw damaged("\(count) elements do not fit in the page")
    }
    switch flags {
    case BoltFormat.branchFlag: return .branch
    case BoltFormat.leafFlag: return .leaf
    default: throw damaged("not a branch or leaf page (flags \(flags))")
    }
  }

  /// Reads element `index` of a leaf. `end` is the offset where the data of the previous element ends,
  /// and is moved to the end of this one's. The data must be in the order of the elements, so that no
  /// byte belongs to two of them.
  func leaf(_ index: Int, after end: inout Int) throws(BoltError) -> BoltEntry {
    let start = BoltFormat.pageHeaderBytes + index * BoltFormat.elementBytes
    let flags = bytes.integer(at: start, as: UInt32.self)
    guard flags <= BoltFormat.bucketElementFlag else {
      throw damaged("element \(index) has flags \(flags)")
    }
    let position = start + Int(bytes.integer(at: start + 4, as: UInt32.self))
    let keyBytes = Int(bytes.integer(at: start + 8, as: UInt32.self))
    let valueBytes = Int(bytes.integer(at: start + 12, as: UInt32.self))
    guard position >= max(end, elementsEnd), position + keyBytes + valueBytes <= bytes.count else {
      throw damaged("element \(index) has an invalid offset or length")
    }
    end = position + keyBytes + valueBytes
    return BoltEntry(
      key: bytes.slice(position..<position + keyBytes),
      value: bytes.slice(position + keyBytes..<end),
      isBucket: flags == BoltFormat.bucketElementFlag,
      page: id
    )
  }

  /// Reads element `index` of a branch. `end` is used as for a leaf.
  func branch(_ index: Int, after end: inout Int) throws(BoltError) -> Branch {
    let start = BoltFormat.pageHeaderBytes + index * BoltFormat.elementBytes
    let position = start + Int(bytes.integer(at: start, as: UInt32.self))
    let keyEnd = position + Int(bytes.integer(at: start + 4, as: UInt32.self))
    guard position >= max(end, elementsEnd), keyEnd <= bytes.count else {
      throw damaged("element \(index) has an invalid offset or length")
    }
    end = keyEnd
    return Branch(
      key: bytes.slice(position..<keyEnd),
      child: bytes.integer(at: start + 8, as: UInt64.self)
    )
  }

  private var elementsEnd: Int {
    BoltFormat.pageHeaderBytes + count * BoltFormat.elementBytes
  }

  func damaged(_ reason: String) -> BoltError { .damaged(page: id, reason: reason) }
}

/// A key and its value, or a nested bucket. The bytes are valid only during the call of the visitor.
package struct BoltEntry {
  package let key: UnsafeRawBufferPointer
  package let value: UnsafeRawBufferPointer
  package let isBucket: Bool
  /// The page that contains the entry, for error messages.
  package let page: UInt64
}

/// The location of a bucket's content.
package struct BoltBucket {
  enum Content {
    case tree(UInt64)
    /// The bytes of an inline bucket's page, and the number of the page that contains it.
    case inline([UInt8], page: UInt64)
  }

  let content: Content

  init(_ entry: BoltEntry) throws(BoltError) {
    guard entry.isBucket else {
      throw .damaged(page: entry.page, reason: "expected a bucket, found a value")
    }
    guard entry.value.count >= BoltFormat.bucketHeaderBytes else {
      throw .damaged(page: entry.page, reason: "a bucket's header has \(entry.value.count) bytes")
    }
    let root = entry.value.integer(at: 0, as: UInt64.self)
    guard root == 0 else {
      content = .tree(root)
      return
    }
    let pageBytes = entry.value.count - BoltFormat.bucketHeaderBytes
    guard (BoltFormat.pageHeaderBytes...BoltFormat.pageBytesRange.upperBound).contains(pageBytes)
    else {
      throw .damaged(page: entry.page, reason: "an inline bucket has \(pageBytes) bytes")
    }
    content = .inline(Array(entry.value[BoltFormat.bucketHeaderBytes...]), page: entry.page)
  }
}
