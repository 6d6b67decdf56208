import MartletBase

/// A copy of a branch or leaf page, from which `PagePrefetcher` learns where records lie. `LMDBStructure` describes the
/// layout. Nothing is verified: a damaged page gives wrong results, but no access outside of `bytes` and no overflow.
struct LMDBPage {
  private static let headerBytes = 16
  private static let nodeHeaderBytes = 8
  /// Keeps the offset of any page number within `Int`.
  private static let numberMask = 1 << 40 - 1

  private let bytes: UnsafeRawBufferPointer
  /// The number of nodes, at least 1.
  let count: Int

  init?(_ bytes: UnsafeRawBufferPointer) {
    let directoryEnd = Int(bytes.loadUnaligned(fromByteOffset: 12, as: UInt16.self))
    guard (Self.headerBytes + 2...bytes.count).contains(directoryEnd) else { return nil }
    self.bytes = bytes
    count = (directoryEnd - Self.headerBytes) / 2
  }

  /// The offset in the file of a page whose number is not verified.
  static func offset(ofPage number: Int, pageBytes: Int) -> Int {
    (number & numberMask) * pageBytes
  }

  var isBranch: Bool { half(10) & 1 != 0 }

  /// The offset in the file of a branch's child.
  func child(_ index: Int) -> Int {
    let node = node(index)
    return Self.offset(ofPage: length(ofNode: node) | half(node + 4) << 32, pageBytes: bytes.count)
  }

  /// The children of a branch that hold a revision's record, whose pieces span at most three leaves.
  func children(holding revision: ChangeRevision) -> ClosedRange<Int> {
    let first = lastNode(upTo: revision, withPieces: false)
    return first...max(first, min(first + 2, lastNode(upTo: revision, withPieces: true)))
  }

  /// The node of a leaf that has the revision's key.
  func index(of revision: ChangeRevision) -> Int? {
    let index = lastNode(upTo: revision, withPieces: false)
    return RevisionKey.revision(of: key(index)) == revision ? index : nil
  }

  /// The revision to whose record a node's key belongs; `.first` for any other key.
  func revision(_ index: Int) -> ChangeRevision {
    let key = UnsafeRawBufferPointer(rebasing: key(index).prefix(RevisionKey.byteCount))
    return RevisionKey.revision(of: key) ?? .first
  }

  /// The pages of a leaf's value as a part of the file, if the value has its own.
  func overflow(_ index: Int) -> Range<Int>? {
    let node = node(index)
    let reference = node + Self.nodeHeaderBytes + half(node + 6)
    guard half(node + 4) & 1 != 0, reference + 8 <= bytes.count else { return nil }
    let number = bytes.loadUnaligned(fromByteOffset: reference, as: Int.self)
    let start = Self.offset(ofPage: number, pageBytes: bytes.count)
    let pages = (Self.headerBytes + length(ofNode: node) - 1) / bytes.count + 1
    return start..<start + pages * bytes.count
  }

  /// The last node whose key is not above the revision's, or that of its last piece; 0 if there is none.
  private func lastNode(upTo wanted: ChangeRevision, withPieces: Bool) -> Int {
    var (low, high) = (1, count)
    while low < high {
      let middle = (low + high) / 2
      let found = revision(middle)
      let isPiece = key(middle).count > RevisionKey.byteCount
      if found < wanted || (found == wanted && (withPieces || !isPiece)) {
        low = middle + 1
      } else {
        high = middle
      }
    }
    return low - 1
  }

  private func key(_ index: Int) -> UnsafeRawBufferPointer {
    let node = node(index)
    return UnsafeRawBufferPointer(
      rebasing: bytes[(node + Self.nodeHeaderBytes)...].prefix(half(node + 6))
    )
  }

  private func node(_ index: Int) -> Int {
    min(half(Self.headerBytes + 2 * index), bytes.count - Self.nodeHeaderBytes)
  }

  private func length(ofNode node: Int) -> Int {
    Int(bytes.loadUnaligned(fromByteOffset: node, as: UInt32.self))
  }

  private func half(_ offset: Int) -> Int {
    Int(bytes.loadUnaligned(fromByteOffset: offset, as: UInt16.self))
  }
}
