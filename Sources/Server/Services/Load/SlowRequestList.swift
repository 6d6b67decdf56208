import DequeModule
import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer

/// The latest slow requests of one event loop. Confined to that loop.
final class SlowRequestList {
  static let countMax = 128
  /// Longer keys and user names are truncated.
  private static let textBytesMax = 256

  let thresholdNanoseconds: UInt64
  private var calls: Deque<Martletpb.SlowCall> = []

  init(thresholdNanoseconds: UInt64) {
    self.thresholdNanoseconds = thresholdNanoseconds
  }

  /// The newest request first.
  var response: Martletpb.SlowResponse {
    Martletpb.SlowResponse(
      calls: calls.reversed(),
      thresholdNanoseconds: Int64(clamping: thresholdNanoseconds)
    )
  }

  @inline(never)
  func add(_ request: ClientRequest) {
    if calls.count == Self.countMax { calls.removeFirst() }
    let phases = RequestPhase.allCases.compactMap { phase -> Martletpb.CallPhase? in
      let nanoseconds = Int64(clamping: request.nanoseconds(in: phase))
      return nanoseconds > 0 ? .init(name: phase.name, nanoseconds: nanoseconds) : nil
    }
    calls.append(
      Martletpb.SlowCall(
        time: Timestamp.now.milliseconds,
        user: Array(request.user.prefix(Self.textBytesMax)),
        address: String(decoding: request.address, as: UTF8.self),
        api: request.api.name.description,
        method: request.method.name,
        key: Array(request.key.prefix(Self.textBytesMax)),
        rangeEnd: Array(request.rangeEnd.prefix(Self.textBytesMax)),
        result: request.code.name,
        bytesIn: Int64(request.bytesIn),
        bytesOut: Int64(request.bytesOut),
        nanoseconds: Int64(clamping: request.nanoseconds),
        phases: phases
      )
    )
  }
}
