import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletStorage

/// Keeps the proxy within its memory limit. It holds each response as a whole, and its clients decide how many there are at a time.
struct ProxyMemory: Sendable {
  /// Less than this is not worth a measurement.
  private static let smallBytes: Int = 16 << 10
  /// What a decoded pair or event takes beside its keys and values.
  private static let elementBytes: Int = 512
  private static let depthMax: Int = 8

  let gauge: MemoryGauge
  /// Closes the connections that hold the most when memory is short.
  let memoryGuard: MemoryGuard?

  init(_ plan: MemoryPlan) {
    let gauge = MemoryGauge(plan)
    self.gauge = gauge
    memoryGuard = plan.limitBytes.map { limitBytes in
      MemoryGuard(
        memory: plan,
        policy: {
          let plan: MemoryPlan = gauge.plan
          return MemoryPolicy(
            limitBytes: plan.limitBytes ?? limitBytes,
            loopCount: 1,
            reserveBytesMin: 2 * plan.proxyReserveBytes
          )
        },
        usedBytes: { Heap.anonymousBytes },
        release: { Heap.shrink() }
      )
    }
  }

  /// The plan for the current limit.
  var plan: MemoryPlan { gauge.plan }

  /// Whether the process can allocate this much more.
  func hasRoom(for bytes: Int) -> Bool {
    let plan: MemoryPlan = gauge.plan
    return memoryGuard?.usesAtMost((plan.limitBytes ?? .max) - plan.proxyReserveBytes - bytes)
      ?? true
  }

  /// Whether decoded events of this encoded size can be sent as one response. That copies their list, and encodes them.
  func canJoin(eventCount: Int, bytes: Int) -> Bool {
    hasRoom(for: bytes + eventCount * MemoryLayout<Mvccpb.Event>.stride)
  }

  /// The error for a response that is too large to be decoded and encoded again; nil if it fits.
  func refusal(toDecode message: UnsafeRawBufferPointer) -> RPCStatus? {
    guard message.count > Self.smallBytes,
      !hasRoom(for: 3 * message.count + Self.elementBytes * Self.elementCount(of: message))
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
