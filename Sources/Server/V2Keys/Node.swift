import MartletBase
import MartletJSON
import MartletProto

/// A node as the store has it.
struct StoredNode: Sendable {
  var path: NodePath
  var isDirectory: Bool
  var record: NodeRecord
  /// The revision of the record.
  var revision: Int64
  /// 0 for none.
  var lease: Int64

  /// Nil when the pair is no node's.
  init?(_ pair: Mvccpb.KeyValue, in layout: KeyLayout) {
    guard let (path, isDirectory) = layout.node(at: pair.key) else { return nil }
    self.init(pair, path: path, isDirectory: isDirectory)
  }

  init(_ pair: Mvccpb.KeyValue, path: NodePath, isDirectory: Bool) {
    self.path = path
    self.isDirectory = isDirectory
    record = NodeRecord(decoding: pair.value)
    revision = pair.modRevision
    lease = pair.lease
  }

  var createdIndex: Int64 { record.createdIndex == 0 ? revision : record.createdIndex }
  var modifiedIndex: Int64 { record.modifiedIndex == 0 ? revision : record.modifiedIndex }

  /// The node as clients see it, without what is in it.
  var shown: Node {
    Node(
      path: path,
      isDirectory: isDirectory,
      value: isDirectory ? nil : record.value,
      expiration: record.expiration,
      modifiedIndex: modifiedIndex,
      createdIndex: createdIndex
    )
  }
}

/// A node as answers show it.
struct Node: Sendable {
  var path: NodePath
  var isDirectory: Bool
  /// A file's; nil where answers leave it out.
  var value: [UInt8]?
  /// Nanoseconds since 1970; 0 for never.
  var expiration: Int64 = 0
  var children: [Node] = []
  var modifiedIndex: Int64
  var createdIndex: Int64

  func append(to writer: inout ByteWriter, now: Int64) {
    appendBeginning(to: &writer, now: now)
    for (index, child) in children.enumerated() {
      if index > 0 { writer.append(byte: UInt8(ascii: ",")) }
      child.append(to: &writer, now: now)
    }
    appendEnd(to: &writer)
  }

  /// Writes the JSON before the first child.
  func appendBeginning(to writer: inout ByteWriter, now: Int64) {
    writer.append(byte: UInt8(ascii: "{"))
    if !path.isRoot {
      writer.append(text: #""key":"#)
      writer.append(quoted: path.bytes)
      writer.append(byte: UInt8(ascii: ","))
    }
    if let value {
      writer.append(text: #""value":"#)
      writer.append(quoted: value)
      writer.append(byte: UInt8(ascii: ","))
    }
    if isDirectory { writer.append(text: #""dir":true,"#) }
    if expiration != 0 { appendExpiration(to: &writer, now: now) }
    if !children.isEmpty { writer.append(text: #""nodes":["#) }
  }

  /// Writes the JSON after the last child. Without children, `writer` must still have the node's beginning.
  func appendEnd(to writer: inout ByteWriter) {
    if !children.isEmpty { writer.append(text: "],") }
    if modifiedIndex != 0 {
      writer.append(text: #""modifiedIndex":"#)
      writer.append(decimal: modifiedIndex)
      writer.append(byte: UInt8(ascii: ","))
    }
    if createdIndex != 0 {
      writer.append(text: #""createdIndex":"#)
      writer.append(decimal: createdIndex)
      writer.append(byte: UInt8(ascii: ","))
    }
    // The comma behind the last field.
    if writer.bytes.last == UInt8(ascii: ",") { writer.truncate(to: writer.count - 1) }
    writer.append(byte: UInt8(ascii: "}"))
  }

  /// The moment, and how many seconds are left, of which a part counts as one.
  private func appendExpiration(to writer: inout ByteWriter, now: Int64) {
    writer.append(text: #""expiration":""#)
    writer.append(timestamp: expiration)
    writer.append(text: "\",")
    let (seconds, rest) = (expiration - now).quotientAndRemainder(dividingBy: 1_000_000_000)
    let left = rest > 0 ? seconds + 1 : seconds
    guard left != 0 else { return }
    writer.append(text: #""ttl":"#)
    writer.append(decimal: left)
    writer.append(byte: UInt8(ascii: ","))
  }
}
