import Glibc
import MartletJSON
import MartletProto

/// Saves the values that an undo is about to write, in the format of `export`.
enum UndoExport {
  /// Keys with a lease are left out, because an import cannot attach them to it. Returns the path of the file, or nil if there is
  /// nothing to save.
  static func save(_ plan: UndoPlan) throws(InputError) -> String? {
    let (file, path) = try TemporaryFile.createNamed(prefix: "martletctl-undo")
    var isComplete: Bool = false
    defer {
      close(file)
      if !isComplete { unlink(path) }
    }
    var count: Int = 0
    func append(_ writes: [UndoPlan.Write]) throws(InputError) {
      var text: [UInt8] = []
      for write in writes where write.action != .delete && write.lease == 0 {
        text += (count == 0 ? "[\n" : ",\n").utf8
        text += KeyEntry(key: write.key, value: write.value).json.encoded(asText: true)
        count += 1
      }
      try TemporaryFile.write(text, to: file)
    }
    var pages: PageFile? = plan.file
    while let page = try pages?.next() { try append(page.kvs) }
    try append(plan.lastWrites)
    guard count > 0 else { return nil }
    try TemporaryFile.write(Array("\n]\n".utf8), to: file)
    isComplete = true
    return path
  }
}
