import MartletProto

/// The top-level fields of an encoded protobuf message, up to the first malformed one. The bytes must outlive it.
struct WireFields: Sequence, IteratorProtocol {
  private var scanner: WireScanner

  init(_ bytes: UnsafeRawBufferPointer) {
    scanner = WireScanner(bytes)
  }

  mutating func next() -> WireScanner.Field? { try? scanner.next() }

  /// Whether the bytes consist entirely of fields, all of which satisfy the condition.
  static func isMessage(
    _ bytes: UnsafeRawBufferPointer,
    where condition: (WireScanner.Field) -> Bool = { _ in true }
  ) -> Bool {
    var end = 0
    for field in WireFields(bytes) {
      guard condition(field) else { return false }
      end = field.range.upperBound
    }
    return end == bytes.count
  }

  /// The content of the first field with this number, if it is length-delimited.
  func content(_ number: Int) -> UnsafeRawBufferPointer? { first { $0.number == number }?.content }

  /// The value of the first field with this number, if it is a varint.
  func varint(_ number: Int) -> UInt64? { first { $0.number == number }?.varint }

  /// Whether the fields have only these numbers, each at most once and in this order.
  func areLimited(to numbers: ClosedRange<Int>) -> Bool {
    var previous = 0
    for field in self {
      guard numbers.contains(field.number), field.number > previous else { return false }
      previous = field.number
    }
    return true
  }
}

extension WireScanner.Field {
  var content: UnsafeRawBufferPointer? {
    guard case .content(let content) = value else { return nil }
    return content
  }

  var varint: UInt64? {
    guard case .varint(let number) = value else { return nil }
    return number
  }
}
