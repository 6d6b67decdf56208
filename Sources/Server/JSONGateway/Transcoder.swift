package import MartletBase
import MartletJSON
package import MartletProto

/// Converts between JSON and protobuf bytes, for every message type of the project.
///
/// Both directions take time linear in the input, multiplied at most by the depth of nesting, which is
/// bounded. Memory is bounded by a multiple of the input. Thread-safe.
package enum Transcoder {
  /// Why JSON could not be read: a text for the client.
  package struct InputError: Error, CustomStringConvertible {
    package let description: String
  }

  /// Decoding may take this many bytes of memory per byte of the message, in addition to
  /// `Arena.defaultBytesMax`.
  private static let decodingGrowthMax = 8

  /// The protobuf bytes of the first JSON value in `text`; what follows it is ignored. An empty text stands
  /// for an empty message.
  package static func message(
    _ descriptor: MessageDescriptor,
    fromJSON text: [UInt8]
  ) throws(InputError) -> [UInt8] {
    var sequence = JSONMessageSequence(descriptor, text: text)
    return try sequence.next() ?? []
  }

  /// Appends the JSON of a message to `writer`. Throws when the bytes are not a message of that type.
  package static func appendJSON(
    _ descriptor: MessageDescriptor,
    of message: UnsafeRawBufferPointer,
    to writer: inout ByteWriter
  ) throws(DecodeError) {
    let schema = JSONSchema.all
    let arena = Arena(bytesMax: Arena.defaultBytesMax + message.count * Self.decodingGrowthMax)
    let decoded = try descriptor.decode(message, in: arena)
    let type = schema.position(of: descriptor)
    JSONMessageEncoder(schema: schema).message(type, at: decoded, into: &writer)
    withExtendedLifetime(arena) {}
  }

  /// The JSON of a message.
  package static func json(
    _ descriptor: MessageDescriptor,
    of message: ArraySlice<UInt8>
  ) throws(DecodeError) -> [UInt8] {
    var writer = ByteWriter(capacity: message.count * 2 + 64)
    try message.withUnsafeBufferPointer { bytes throws(DecodeError) in
      try appendJSON(descriptor, of: UnsafeRawBufferPointer(bytes), to: &writer)
    }
    return [UInt8](writer.bytes)
  }
}

/// The messages in a text that consists of any number of JSON values, such as the body of a request stream.
package struct JSONMessageSequence {
  private let type: Int
  private let text: [UInt8]
  /// etcd ignores unknown names. That would make a write with a mistyped `compare` unconditional, and a `dry_run` a real one.
  private let isStrict: Bool
  private var offset = 0

  private static let writes: Set<String> = [
    "etcdserverpb.PutRequest", "etcdserverpb.DeleteRangeRequest", "etcdserverpb.TxnRequest",
    "etcdserverpb.LeaseGrantRequest", "etcdserverpb.MemberAddRequest", "v3lockpb.LockRequest",
    "v3electionpb.CampaignRequest",
  ]

  package init(_ descriptor: MessageDescriptor, text: [UInt8]) {
    type = JSONSchema.all.position(of: descriptor)
    isStrict = descriptor.name.hasPrefix("martletpb.") || Self.writes.contains(descriptor.name)
    self.text = text
  }

  /// The protobuf bytes of the next message; nil after the last. Must not be called again after an error.
  package mutating func next() throws(Transcoder.InputError) -> [UInt8]? {
    let text = text
    // The tape is not kept between messages: it may be many times as large as the text, and a call may last
    // long.
    var tape = JSONTape()
    do {
      return try text.withUnsafeBytes { text throws -> [UInt8]? in
        guard try tape.read(text, at: &offset) else { return nil }
        var writer = ByteWriter(capacity: 64)
        let reading = JSONMessageDecoder(
          text: text,
          rows: tape.rows,
          schema: .all,
          isStrict: isStrict
        )
        try reading.message(type, at: 0, into: &writer)
        return [UInt8](writer.bytes)
      }
    } catch {
      throw Transcoder.InputError(description: "\(error)")
    }
  }
}
