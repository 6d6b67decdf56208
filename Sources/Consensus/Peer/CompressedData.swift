package import MartletBase
package import MartletCompression
import MartletProto
package import MartletRaft

/// A batch of messages or a chunk of a snapshot as one zstd frame. `proto/martlet/internal/peer.proto` describes where it goes.
package struct CompressedData: Sendable {
  let plainBytes: Int
  let frame: [UInt8]

  /// The sizes that are compressed. Less is not worth it, and more would hold an event loop for too long. A receiver
  /// rejects a larger size.
  static let plainBytesRange = 2 << 10...2 << 20
  /// The fields of a `martletpb.RaftBatch` that stand in for its messages.
  private static let plainBytesField = 2
  private static let frameField = 3

  /// Returns nil unless the size is in `plainBytesRange`.
  init?(plainBytes: UInt64, frame: UnsafeRawBufferPointer) {
    guard let count = Int(exactly: plainBytes), Self.plainBytesRange.contains(count) else {
      return nil
    }
    self.plainBytes = count
    self.frame = Array(frame)
  }

  /// Whether compression could save an eighth of a batch of `length` bytes. It decides without encoding the batch,
  /// which would copy its large entries.
  package static func mayPay(for messages: [RaftMessage], length: Int) -> Bool {
    guard plainBytesRange.contains(length) else { return false }
    var randomBytes = 0
    for message in messages {
      for entry in message.entries {
        guard case .normal(let bytes) = entry.payload, bytes.count >= RaftEncoder.referenceBytesMin
        else { continue }
        if bytes.withUnsafeBytes({ Compressor.looksRandom($0) }) { randomBytes += bytes.count }
      }
    }
    return length - randomBytes >= length / 8
  }

  /// Returns nil unless compression saves an eighth.
  package init?(compressing plain: UnsafeRawBufferPointer, with compressor: Compressor) {
    guard Self.plainBytesRange.contains(plain.count), !Compressor.looksRandom(plain) else {
      return nil
    }
    let room = plain.count - plain.count / 8
    let frame = [UInt8](unsafeUninitializedCapacity: room) { buffer, count in
      let target = UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: room)
      count = compressor.compress(plain, into: target) ?? 0
    }
    guard !frame.isEmpty else { return nil }
    plainBytes = plain.count
    self.frame = frame
  }

  /// Reads what `batch` wrote; nil for anything else.
  package init?(batch: UnsafeRawBufferPointer) {
    var scanner = WireScanner(batch)
    guard let size = try? scanner.next(), let data = try? scanner.next(),
      case (Self.plainBytesField, .varint(let plainBytes)) = (size.number, size.value),
      case (Self.frameField, .content(let frame)) = (data.number, data.value)
    else { return nil }
    self.init(plainBytes: plainBytes, frame: frame)
  }

  /// The encoded `martletpb.RaftBatch` that carries this data.
  package var batch: SharedBytes {
    var writer = ByteWriter(capacity: frame.count + 32)
    writer.append(field: Self.plainBytesField, varint: UInt64(plainBytes))
    frame.withUnsafeBytes { writer.append(field: Self.frameField, content: $0) }
    return SharedBytes(writer.takeBlock())
  }

  /// Nil if the frame is invalid, or does not hold exactly `plainBytes`.
  package func plain(with decompressor: Decompressor) -> [UInt8]? {
    let plain = [UInt8](unsafeUninitializedCapacity: plainBytes) { buffer, count in
      let target = UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: plainBytes)
      if frame.withUnsafeBytes({ decompressor.decompress($0, into: target) }) { count = plainBytes }
    }
    return plain.isEmpty ? nil : plain
  }
}
