import MartletBase
import Tracing

/// The identity of a span, as W3C Trace Context propagates it.
struct TraceContext: Sendable {
  /// The two halves of the 128-bit trace ID.
  var traceHigh: UInt64
  var traceLow: UInt64
  /// 0 for a trace that has no span yet.
  var spanID: UInt64
  var isSampled: Bool
  /// The caller's `tracestate`, which is passed on unchanged.
  var state = ""

  /// A longer `tracestate` is dropped, as the standard allows.
  static let stateBytesMax = 512
}

extension TraceContext {
  private static let parentBytes = 55

  /// Parses a `traceparent`: version, trace ID, span ID and flags in lower-case hexadecimal, separated by dashes.
  /// Nil if it is invalid. Allocates nothing.
  init?(traceparent text: UnsafeRawBufferPointer) {
    let dash = UInt8(ascii: "-")
    guard text.count >= Self.parentBytes, text[2] == dash, text[35] == dash, text[52] == dash,
      let version = Self.number(text[0..<2]), version != 0xFF,
      // Later versions may append fields.
      text.count == Self.parentBytes || (version > 0 && text[Self.parentBytes] == dash),
      let high = Self.number(text[3..<19]), let low = Self.number(text[19..<35]), high | low != 0,
      let span = Self.number(text[36..<52]), span != 0,
      let flags = Self.number(text[53..<55])
    else { return nil }
    self.init(traceHigh: high, traceLow: low, spanID: span, isSampled: flags & 1 == 1)
  }

  var traceparent: String {
    "00-\(Hex.encode(traceHigh))\(Hex.encode(traceLow))-\(Hex.encode(spanID))-"
      + (isSampled ? "01" : "00")
  }

  /// Sets `state`, unless the text is too long.
  mutating func adopt(tracestate: String?) {
    guard let tracestate, tracestate.utf8.count <= Self.stateBytesMax else { return }
    state = tracestate
  }

  private static func number(_ digits: Slice<UnsafeRawBufferPointer>) -> UInt64? {
    var value: UInt64 = 0
    for digit in digits {
      guard let part = Hex.value(of: digit), Hex.digit(part) == digit else { return nil }
      value = value << 4 | UInt64(part)
    }
    return value
  }
}

extension InstrumentationContext {
  private enum TraceKey: InstrumentationContextKey {
    typealias Value = TraceContext
  }

  var trace: TraceContext? {
    get { self[TraceKey.self] }
    set { self[TraceKey.self] = newValue }
  }
}
