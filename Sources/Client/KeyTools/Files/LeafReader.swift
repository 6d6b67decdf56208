import MartletJSON

/// Reads one object or list as keys: each leaf is a key, whose name is its path with slashes.
struct LeafReader {
  /// An open object or list.
  private struct Level {
    let prefix: [UInt8]
    /// The index of a list's next item; nil for an object.
    var index: Int?
  }

  private static let depthMax: Int = 100
  private static let keyFields: [[UInt8]] = ["key", "key" + JSONValue.binarySuffix, "Key"].map {
    Array($0.utf8)
  }

  private let events: any TextEventReader
  private let options: ImportOptions
  private var levels: [Level]
  /// The previous name in the outermost object.
  private var lastName: [UInt8] = []

  /// `events` has just read the start of the object or list.
  init(_ events: any TextEventReader, isList: Bool, _ options: ImportOptions) {
    self.events = events
    self.options = options
    levels = [Level(prefix: [], index: isList ? 0 : nil)]
  }

  /// Nil at the end of the outermost object or list.
  mutating func next() throws -> KeyEntry? {
    while let level = levels.last {
      guard let name = try nextName(in: level), let event = try events.next(), event != .arrayEnd
      else {
        levels.removeLast()
        continue
      }
      let key: [UInt8] = level.prefix + name
      switch event {
      case .scalar(let value): return KeyEntry(key: key, value: value)
      case .null where options.nulls == .empty: return KeyEntry(key: key)
      case .null where options.nulls == .skip: continue
      case .null: throw Self.defect(key, "has no value; add --nulls empty or --nulls skip")
      case .arrayStart where options.lists == .comma:
        return KeyEntry(key: key, value: try joinedItems(of: key))
      case .arrayStart where options.lists == nil:
        throw Self.defect(
          key,
          "is a list; add --lists index for one key per item, or --lists comma for one key"
        )
      case _ where name.elementsEqual("<<".utf8):
        throw TextDefect(reason: "merge keys (<<) are not supported")
      default: try descend(into: key, isList: event == .arrayStart)
      }
    }
    return nil
  }

  private mutating func nextName(in level: Level) throws -> [UInt8]? {
    if let index = level.index {
      levels[levels.count - 1].index = index + 1
      return Array(String(index).utf8)
    }
    guard let name = try events.nextName() else { return nil }
    if levels.count == 1, options.layout == nil { try checkIsNoRecord(next: name) }
    return name
  }

  private mutating func descend(into key: [UInt8], isList: Bool) throws(TextDefect) {
    guard levels.count < Self.depthMax else {
      throw TextDefect(reason: "more than \(Self.depthMax) levels are nested")
    }
    let slash = UInt8(ascii: "/")
    levels.append(Level(prefix: key.last == slash ? key : key + [slash], index: isList ? 0 : nil))
  }

  private func joinedItems(of key: [UInt8]) throws -> [UInt8] {
    let comma = UInt8(ascii: ",")
    var joined: [UInt8] = []
    while let event = try events.next(), event != .arrayEnd {
      guard case .scalar(let item) = event, !item.contains(comma) else {
        throw Self.defect(key, "has an item that is nested, null or has a comma; use --lists index")
      }
      joined += item + [comma]
      guard joined.count <= KeyEntry.valueBytesMax else { throw Self.defect(key, "is too large") }
    }
    return joined.dropLast()
  }

  /// Throws when the names of an object may be the fields of one key-value pair, and not keys.
  private mutating func checkIsNoRecord(next name: [UInt8]) throws(TextDefect) {
    guard Self.keyFields.contains(exchange(&lastName, with: name)) else { return }
    switch String(decoding: name, as: UTF8.self) {
    case "value", "value" + JSONValue.binarySuffix, "create_revision", "CreateRevision":
      throw TextDefect(
        reason: "an item with the field `key` must be in a list; if these fields are keys "
          + "themselves, add --layout nested"
      )
    default: break
    }
  }

  private static func defect(_ key: [UInt8], _ predicate: String) -> TextDefect {
    TextDefect(reason: "\(KeyText.quoted(key)) \(predicate)")
  }
}
