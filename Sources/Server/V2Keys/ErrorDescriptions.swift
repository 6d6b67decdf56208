// The messages of this target's errors.

extension APIError: CustomStringConvertible {
  var description: String { message }
}

extension KeysError: CustomStringConvertible {
  var description: String { "\(code.message) (\(String(decoding: cause, as: UTF8.self)))" }
}
