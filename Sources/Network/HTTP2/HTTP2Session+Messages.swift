internal import CMartletNghttp2

// Checks that a request is well-formed (RFC 9113 8.1 to 8.3). nghttp2 can check that too, but it
// rejects an :authority with a slash, and etcdctl 3.4 sends an endpoint there as its user wrote it,
// with `http://`. So a server's sessions check for themselves.

/// How a header field of a request is handled.
enum FieldVerdict {
  case good
  /// The field is to be ignored. No well-behaved client sends it, but it does no harm.
  case dropped
  /// The request is malformed.
  case malformed
}

extension StreamState {
  /// Checks the next field of a request's head or trailers, and records that it has arrived.
  @inline(__always)
  mutating func check(
    name: UnsafeRawBufferPointer,
    value: UnsafeRawBufferPointer
  ) -> FieldVerdict {
    guard let first = name.first else { return .malformed }
    if first == UInt8(ascii: ":") { return checkPseudo(name, value) }
    flags.insert(.regularSeen)
    guard name.isFieldName else { return name.hasUpperCase ? .malformed : .dropped }
    guard value.isFieldValue else { return .dropped }
    // The few names that have a meaning for HTTP/2 itself, distinguished by their lengths first.
    switch name.count {
    case 2 where name.isSame(as: "te"):
      return value.isSame(as: "trailers") || value.isSameIgnoringCase(as: "trailers")
        ? .good : .malformed
    case 7 where name.isSame(as: "upgrade"), 10 where name.isSame(as: "connection"),
      10 where name.isSame(as: "keep-alive"), 16 where name.isSame(as: "proxy-connection"),
      17 where name.isSame(as: "transfer-encoding"):
      return .malformed
    case 14 where name.isSame(as: "content-length"):
      return checkLength(value)
    default:
      return .good
    }
  }

  @inline(__always)
  private mutating func checkPseudo(
    _ name: UnsafeRawBufferPointer,
    _ value: UnsafeRawBufferPointer
  ) -> FieldVerdict {
    // Pseudo headers come before all other fields, none of them twice, and never in trailers.
    guard !flags.contains(.regularSeen), value.isFieldValue else { return .malformed }
    let flag: StreamFlags
    switch name.count {
    case 5 where name.isSame(as: ":path"):
      guard let first = value.first, first == UInt8(ascii: "/") || value.isSame(as: "*") else {
        return .malformed
      }
      flag = .pathSeen
    case 7 where name.isSame(as: ":method"):
      guard !value.isEmpty else { return .malformed }
      flag = .methodSeen
    case 7 where name.isSame(as: ":scheme"):
      guard !value.isEmpty else { return .malformed }
      flag = .schemeSeen
    case 10 where name.isSame(as: ":authority"):
      flag = .authoritySeen
    default:
      return .malformed
    }
    return flags.insert(flag).inserted ? .good : .malformed
  }

  private static let lengthDigitsMax = 18

  private mutating func checkLength(_ value: UnsafeRawBufferPointer) -> FieldVerdict {
    guard bodyBytesDeclared < 0, !value.isEmpty, value.count <= Self.lengthDigitsMax else {
      return .malformed
    }
    var length = 0
    for byte in value {
      guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) else { return .malformed }
      length = length * 10 + Int(byte - UInt8(ascii: "0"))
    }
    bodyBytesDeclared = length
    return .good
  }

  /// Whether a request's head has all required pseudo headers.
  var isHeadWhole: Bool { flags.isSuperset(of: [.methodSeen, .schemeSeen, .pathSeen]) }

  /// Whether the body, which has ended, is as long as `content-length` said, if there was one.
  var isBodyWhole: Bool { bodyBytesDeclared < 0 || bodyBytesDeclared == bodyBytesReceived }
}

extension HTTP2Session {
  /// Resets the stream of a malformed request. The delegate hears only that the stream is closed.
  func refuseMalformed(_ state: UnsafeMutablePointer<StreamState>) {
    guard state.pointee.flags.insert(.reset).inserted else { return }
    submitReset(state.pointee.id, NGHTTP2_PROTOCOL_ERROR.rawValue)
    takeResetToken()
  }
}
