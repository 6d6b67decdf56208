import MartletBase

extension ByteWriter {
  mutating func append(list bytes: [UInt8]) {
    bytes.withUnsafeBytes { append($0) }
  }
}
