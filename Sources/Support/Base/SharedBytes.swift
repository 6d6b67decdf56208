#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// An immutable run of bytes in memory that many slices share.
///
/// For example, the log entries that an event loop hands over in one batch share a block: each entry is a
/// `SharedBytes` that points into it and needs no allocation of its own.
public final class ByteBlock: @unchecked Sendable {
  // Safe to share: the memory is written before the block is published and never after.
  @usableFromInline let base: UnsafeMutableRawPointer
  public let count: Int
  /// An object that is released with the block, so that its deinitializer can note that the bytes are freed.
  public let owner: AnyObject?

  /// Takes ownership of memory that `malloc` returned, and of `owner`, which must be safe to release on any
  /// thread.
  @inlinable
  public init(adopting base: UnsafeMutableRawPointer, count: Int, owner: AnyObject? = nil) {
    self.base = base
    self.count = count
    self.owner = owner
  }

  deinit {
    free(base)
  }

  /// The block's bytes, valid while the block lives.
  @inlinable
  public var bytes: UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: base, count: count)
  }
}

/// An immutable slice of a `ByteBlock`. Copying it copies a reference, not bytes.
@frozen
public struct SharedBytes: Sendable {
  @usableFromInline let block: ByteBlock?
  @usableFromInline let offset: Int
  public let count: Int

  /// No bytes.
  @inlinable
  public init() {
    block = nil
    offset = 0
    count = 0
  }

  /// All bytes of `block`.
  @inlinable
  public init(_ block: ByteBlock) {
    self.init(block, 0..<block.count)
  }

  /// The bytes of `block` in `range`. The range must lie within the block.
  @inlinable
  public init(_ block: ByteBlock, _ range: Range<Int>) {
    precondition(range.lowerBound >= 0 && range.upperBound <= block.count)
    self.block = block
    offset = range.lowerBound
    count = range.count
  }

  /// A copy of `bytes` in a block of its own.
  public init(copying bytes: UnsafeRawBufferPointer) {
    guard let start = bytes.baseAddress, bytes.count > 0 else {
      self.init()
      return
    }
    guard let base = malloc(bytes.count) else { preconditionFailure("out of memory") }
    base.copyMemory(from: start, byteCount: bytes.count)
    self.init(ByteBlock(adopting: base, count: bytes.count), 0..<bytes.count)
  }

  /// A copy of `bytes` in a block of its own.
  public init(_ bytes: [UInt8]) {
    self = bytes.withUnsafeBytes { SharedBytes(copying: $0) }
  }

  @inlinable
  public var isEmpty: Bool { count == 0 }

  /// Calls `body` with the bytes, which are valid only during the call.
  @inlinable
  public func withUnsafeBytes<Result, Failure: Error>(
    _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    guard let block else { return try body(UnsafeRawBufferPointer(start: nil, count: 0)) }
    defer { withExtendedLifetime(block) {} }
    return try body(UnsafeRawBufferPointer(start: block.base + offset, count: count))
  }

  /// The bytes from `start` on, without a copy.
  package func suffix(from start: Int) -> SharedBytes {
    precondition((0...count).contains(start))
    return block.map { SharedBytes($0, offset + start..<offset + count) } ?? self
  }

  /// The bytes as an array of their own.
  public var array: [UInt8] { withUnsafeBytes { [UInt8]($0) } }
}

extension SharedBytes: Equatable {
  public static func == (left: SharedBytes, right: SharedBytes) -> Bool {
    left.count == right.count
      && left.withUnsafeBytes { l in right.withUnsafeBytes { r in l.elementsEqual(r) } }
  }
}
