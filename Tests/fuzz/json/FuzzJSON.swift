import MartletBase
import MartletJSON
import MartletProto

// The libFuzzer target for JSON. Its input is a line that selects a message type, and a text. The text is also read
// as protobuf.

private let descriptors: [MessageDescriptor] = MessageDescriptor.all
private let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

/// The messages of a text, up to its end or its first error.
private func messages(_ type: MessageDescriptor, in text: [UInt8]) -> [[UInt8]] {
  var sequence = JSONMessageSequence(type, text: text)
  var found: [[UInt8]] = []
  while let message = try? sequence.next() { found.append(message) }
  return found
}

private func values(in pieces: [[UInt8]]) -> [[UInt8]] {
  var splitter = JSONValueSplitter()
  var found: [[UInt8]] = []
  for piece in pieces {
    splitter.append(piece)
    while let value = splitter.next() { found.append(value) }
  }
  return found + [splitter.takeRest()]
}

/// A body has the same messages whether it is read as a whole or while it arrives.
private func checkSplitter(_ type: MessageDescriptor, _ text: [UInt8], whole: [[UInt8]]) {
  let split: [[UInt8]] = values(in: pieces(of: text))
  require(split == values(in: [text]), "the values depend on the pieces")
  // Each value of an arriving body may have a byte order mark.
  guard !text.contains(byteOrderMark) else { return }
  var arrived: [[UInt8]] = []
  for value in split {
    guard let message = messages(type, in: value).first else { break }
    arrived.append(message)
  }
  require(arrived == whole, "an arriving body has other messages")
}

/// The JSON of a message that arrives in pieces; nil if the writer rejects it.
private func json(_ type: MessageDescriptor, ofPieces pieces: [[UInt8]]) -> [UInt8]? {
  var converter = JSONPieceWriter(type, length: pieces.joined().count)
  var writer = ByteWriter()
  for piece in pieces + [[]] {
    guard (try? converter.append(piece[...], to: &writer)) != nil else { return nil }
  }
  return converter.isComplete ? Array(writer.bytes) : nil
}

/// A message that was made from JSON is valid, and both writers turn it into JSON that means the same.
private func checkRoundTrip(_ type: MessageDescriptor, _ message: [UInt8]) {
  do throws(DecodeError) {
    let text: [UInt8] = try Transcoder.json(type, of: message[...])
    require(messages(type, in: text) == [message], "the message is changed")
    require(json(type, ofPieces: pieces(of: message)) == text, "the writers differ")
  } catch {
    require(error == .tooDeep, "the message is invalid: \(error)")
  }
}

private func checkProtobuf(_ type: MessageDescriptor, _ bytes: [UInt8]) {
  require(
    json(type, ofPieces: pieces(of: bytes)) == json(type, ofPieces: [bytes]),
    "the JSON depends on the pieces"
  )
  guard let text = try? Transcoder.json(type, of: bytes[...]) else { return }
  require(messages(type, in: text).count == 1, "our own JSON is rejected")
}

/// The events of a text, and whether they end with an error.
private func events(in pieces: [[UInt8]]) -> (events: [JSONEvent], isValid: Bool) {
  var rest: ArraySlice<[UInt8]> = pieces[...]
  let reader = JSONStreamReader(stringBytesMax: 1 << 20) { rest.popFirst() ?? [] }
  var events: [JSONEvent] = []
  do {
    while let event = try reader.next() { events.append(event) }
    return (events, true)
  } catch {
    return (events, false)
  }
}

/// Any text is one string when it is quoted, and an integer has the value that Swift gives it.
private func checkScalars(_ text: [UInt8]) {
  var writer = ByteWriter()
  writer.append(quoted: text)
  var tape = JSONTape()
  var end: Int = 0
  require((try? tape.read(writer.bytes, at: &end)) == true, "a quoted text is rejected")
  require(end == writer.count && tape.rows.count == 1, "a quoted text ends early")
  guard let string = String(validating: text, as: UTF8.self) else { return }
  let content = UnsafeRawBufferPointer(rebasing: writer.bytes[tape.rows[0].range])
  require(unescaped(content).utf8.elementsEqual(text), "a string is changed")
  if let number = Int128(string), text.first != UInt8(ascii: "+") {
    let read: Int64? = text.withUnsafeBytes { JSONInteger.value(of: $0) }
    require(read == Int64(exactly: number), "an integer is changed")
  }
}

@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzJSON(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  var input = ArraySlice(UnsafeBufferPointer(start: data, count: size))
  let name: [UInt8] = input.takeLine()
  let type: MessageDescriptor =
    MessageDescriptor.named(String(decoding: name, as: UTF8.self))
    ?? descriptors[name.reduce(0) { ($0 * 31 + Int($1)) % descriptors.count }]
  let text = Array(input)

  let whole: [[UInt8]] = messages(type, in: text)
  for message in whole { checkRoundTrip(type, message) }
  checkSplitter(type, text, whole: whole)
  checkProtobuf(type, text)
  require(events(in: pieces(of: text)) == events(in: [text]), "the events depend on the pieces")
  checkScalars(text)
  return 0
}
