import Foundation
import MartletJSONGateway
import MartletProto
import MartletRPC

/// The descriptor of a message's type.
func descriptor<Value: Message>(_: Value.Type) -> MessageDescriptor {
  guard let found = MessageDescriptor.named(Value.messageName) else {
    preconditionFailure("no descriptor of \(Value.messageName)")
  }
  return found
}

/// What the JSON text says, as a value of the type.
func parse<Value: Message>(_ text: String, as type: Value.Type = Value.self) throws -> Value {
  try Value(decoding: Transcoder.message(descriptor(type), fromJSON: Array(text.utf8)))
}

/// The value as JSON text.
func json<Value: Message>(_ value: Value) throws -> String {
  let bytes = try Transcoder.json(descriptor(Value.self), of: value.encoded()[...])
  return String(decoding: bytes, as: UTF8.self)
}

/// Whether Foundation's parser accepts the text as an object.
func isJSONObject(_ text: [UInt8]) -> Bool {
  (try? JSONSerialization.jsonObject(with: Data(text))) is [String: Any]
}

func bytes(hex: some StringProtocol) -> [UInt8] {
  var result: [UInt8] = []
  var rest = hex[...]
  while rest.count >= 2 {
    result.append(UInt8(rest.prefix(2), radix: 16) ?? 0)
    rest = rest.dropFirst(2)
  }
  return result
}

func hex(_ bytes: [UInt8]) -> String {
  bytes.map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
}
