/// A client's address and port, such as `10.0.0.7:41244`; empty when unknown.
///
/// The calls of one connection share an instance, so a request need not copy the text, and an interceptor can
/// recognize the connection by the instance's identity.
package final class ClientAddress: @unchecked Sendable {
  /// The text in UTF-8. Immutable, and valid while the instance lives.
  package let bytes: UnsafeRawBufferPointer

  static let unknown = ClientAddress("")

  package init(_ text: String) {
    let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: text.utf8.count, alignment: 1)
    var text = text
    text.withUTF8 { memory.copyMemory(from: UnsafeRawBufferPointer($0)) }
    bytes = UnsafeRawBufferPointer(memory)
  }

  deinit {
    bytes.deallocate()
  }

  var text: String { String(decoding: bytes, as: UTF8.self) }
}
