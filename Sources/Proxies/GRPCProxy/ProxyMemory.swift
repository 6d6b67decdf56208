import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletStorage

/// Keeps the proxy within its memory limit. It holds each response as a whole, and its clients decide how many there are at a time.
enum ProxyMemory {
  private static let limitBytes: Int = MemoryBudget.process.limitBytes ?? .max
  /// For the pages of the program, and for the work between two measurements.
  private static let reserveBytes: Int = max(16 << 20, limitBytes / 16)

  /// A response is held twice while it is relayed.
  static let responseBytesMax: Int = limitBytes / 3
  static let watchBytesMax: Int = limitBytes / 4

  /// Less than this is not worth a measurement.
  private static let smallBytes: Int = 16 << 10
  /// What a decoded pair or event takes beside its keys and values.
  private static let elementBytes: Int = 512
  private static let depthMax: Int = 8

  /// Closes the connections that hold the most when memory is short.
  static let memoryGuard: MemoryGuard? = MemoryBudget.process.limitBytes.map { limitBytes in
    MemoryGuard(
      MemoryPolicy(limitBytes: limitBytes, loopCount: 1, reserveBytesMin: 2 * reserveBytes),
      usedBytes: { Heap.anonymousBytes },
      release: { Heap.shrink() }
    )
  }

  /// Whether the process can allocate this much more.
  static func hasRoom(for bytes: Int) -> Bool {
    memoryGuard?.usesAtMost(limitBytes - reserveBytes - bytes) ?? true
  }

  /// Whether decoded events of this encoded size can be sent as one response. That copies their list, and encodes them.
  static func canJoin(eventCount: Int, bytes: Int) -> Bool {
    hasRoom(for: bytes + eventCount * MemoryLayout<Mvccpb.Event>.stride)
  }

  /// The error for a response that is too large to be decoded and encoded again; nil if it fits.
  static func refusal(toDecode message: UnsafeRawBufferPointer) -> RPCStatus? {
    guard message.count > smallBytes,
      !hasRoom(for: 3 * message.count + elementBytes * elementCount(of: message))
    else { return nil }
    let text: String =
      "the proxy has too little memory for a response of \(message.count) bytes; request fewer keys at a time"
    return RPCStatus(.resourceExhausted, text)
  }

  /// Includes the elements of large nested messages, such as the ranges of a transaction.
  private static func elementCount(of message: UnsafeRawBufferPointer, depth: Int = 0) -> Int {
    var scanner = WireScanner(message)
    var count: Int = 0
    while let field = try? scanner.next() {
      count += 1
      if case .content(let bytes) = field.value, bytes.count > smallBytes, depth < depthMax {
        count += elementCount(of: bytes, depth: depth + 1)
      }
    }
    return count
  }
}
