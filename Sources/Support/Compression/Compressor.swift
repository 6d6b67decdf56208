import CMartletZstd

/// Compresses buffers into zstd frames. One thread at a time may use it.
package final class Compressor {
  static let level: Int32 = 1
  /// Saves a fifth to a half of the time for large text, whose frames become one to two thirds longer.
  private static let fastLevel: Int32 = -3
  /// How many bytes `looksRandom` reads, and how many of them must differ. Among 128 random bytes, 101 differ on average.
  private static let probeCount = 128
  private static let distinctBytesMin = 88

  private let context: OpaquePointer

  /// A dictionary has its own level, so `isFast` applies only without one.
  package init(isFast: Bool = false) {
    guard let context = ZSTD_createCCtx() else { preconditionFailure("out of memory") }
    self.context = context
    ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, isFast ? Self.fastLevel : Self.level)
    // Callers record the length and the dictionary themselves.
    ZSTD_CCtx_setParameter(context, ZSTD_c_contentSizeFlag, 0)
    ZSTD_CCtx_setParameter(context, ZSTD_c_dictIDFlag, 0)
  }

  deinit { ZSTD_freeCCtx(context) }

  /// Writes one frame into `target` and returns its length, or nil if it does not fit. The size of `target` is therefore
  /// the least saving that is worth having.
  package func compress(
    _ source: UnsafeRawBufferPointer,
    into target: UnsafeMutableRawBufferPointer,
    with dictionary: CompressionDictionary? = nil
  ) -> Int? {
    ZSTD_CCtx_reset(context, ZSTD_reset_session_only)
    ZSTD_CCtx_refCDict(context, dictionary?.forCompression)
    let count = withExtendedLifetime(dictionary) {
      ZSTD_compress2(context, target.baseAddress, target.count, source.baseAddress, source.count)
    }
    return ZSTD_isError(count) == 0 ? count : nil
  }

  /// Whether the bytes seem to be encrypted or compressed already. It reads a few of them, which costs far less than an
  /// attempt to compress.
  package static func looksRandom(_ bytes: UnsafeRawBufferPointer) -> Bool {
    guard bytes.count >= probeCount else { return false }
    return withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 256) { seen in
      seen.initialize(repeating: 0)
      let step = bytes.count / probeCount
      for probe in 0..<probeCount { seen[Int(bytes[probe &* step])] = 1 }
      // Fewer than 256 bytes are probed, so the sum fits.
      return seen.reduce(0, &+) >= distinctBytesMin
    }
  }
}

/// Reverses `Compressor`. One thread at a time may use it.
package final class Decompressor {
  private let context: OpaquePointer

  package init() {
    guard let context = ZSTD_createDCtx() else { preconditionFailure("out of memory") }
    self.context = context
  }

  deinit { ZSTD_freeDCtx(context) }

  /// Returns whether `source` is valid and fills `target` exactly. Any input is safe, and needs no further memory.
  package func decompress(
    _ source: UnsafeRawBufferPointer,
    into target: UnsafeMutableRawBufferPointer,
    with dictionary: CompressionDictionary? = nil
  ) -> Bool {
    withExtendedLifetime(dictionary) {
      ZSTD_decompress_usingDDict(
        context,
        target.baseAddress,
        target.count,
        source.baseAddress,
        source.count,
        dictionary?.forDecompression
      ) == target.count
    }
  }
}
