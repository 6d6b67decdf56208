import MartletProto

/// Pages of keys in a temporary file: `RangeResponse` messages, each preceded by its length in 4 bytes,
/// little-endian. This is also the output format of `martletutl backup get -w protobuf`.
struct PageFile: Sendable {
  private let file: TemporaryFile
  /// Where the next page is read.
  private var offset = 0

  private static let lengthBytes = 4

  init(_ file: TemporaryFile) {
    self.file = file
  }

  static func bytes(of page: Etcdserverpb.RangeResponse) -> [UInt8] {
    let content = page.encoded()
    return withUnsafeBytes(of: UInt32(content.count).littleEndian) { Array($0) } + content
  }

  func append(_ page: Etcdserverpb.RangeResponse) throws(InputError) {
    try TemporaryFile.write(Self.bytes(of: page), to: file.descriptor)
  }

  /// The next page; nil at the end of the file. A copy of this value has its own position.
  mutating func next() throws(InputError) -> Etcdserverpb.RangeResponse? {
    let head = try file.read(Self.lengthBytes, at: offset)
    guard !head.isEmpty else { return nil }
    let length = head.reversed().reduce(0) { $0 << 8 | Int($1) }
    let content = try file.read(length, at: offset + Self.lengthBytes)
    guard head.count == Self.lengthBytes, content.count == length else {
      throw InputError(.content, "a page of keys is truncated")
    }
    guard let page = try? Etcdserverpb.RangeResponse(decoding: content) else {
      throw InputError(.content, "a page of keys is malformed")
    }
    offset += Self.lengthBytes + length
    return page
  }
}
