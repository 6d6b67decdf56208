import MartletBase
import MartletProto

/// A message whose content is any bytes, in field 1 so that it is also protobuf.
struct Blob: Message {
  var bytes: [UInt8] = []

  init() {}

  init(_ bytes: [UInt8]) {
    self.bytes = bytes
  }

  init(_ text: String) {
    bytes = [UInt8](text.utf8)
  }

  init(decoding bytes: UnsafeRawBufferPointer) throws(DecodeError) {
    self.bytes = [UInt8](bytes)
  }

  func encode(into writer: inout ByteWriter) {
    bytes.withUnsafeBytes { writer.append($0) }
  }

  var encodedSize: Int { bytes.count }
  var text: String { String(decoding: bytes, as: UTF8.self) }
  static var messageName: String { "test.Blob" }
}
