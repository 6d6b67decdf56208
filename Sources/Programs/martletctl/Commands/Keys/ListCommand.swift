import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto

/// `ls`.
enum ListCommand {
  static let all = [
    Command(
      path: ["ls"],
      usage: "[options] [directory]",
      summary: "List the keys and subdirectories of a directory",
      flags: HistoryPointFlags.reading.all,
      formats: .lists,
      keyArguments: 0..<1,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let name = try invocation.optionalArgument("directory")
    let slash = UInt8(ascii: "/")
    let isDirectory = name.isEmpty || name.last == slash
    let printer = invocation.printer
    let point = try HistoryPointFlags.reading.point(in: invocation.flags)
    try await invocation.withKeys { whole in
      // The name may be that of a key.
      let connection = try await whole.narrowed(to: invocation.userName, in: .prefix(name))
      var level = TreeLevel(connection, below: isDirectory ? name : name + [slash])
      level.revision = try await point.revision(connection)
      try await ListPrinter.print(invocation.format) { list in
        var isEmpty = true
        for try await entry in level {
          isEmpty = false
          try list.add(
            .object([("name", .bytes(entry.name)), ("directory", .bool(entry.isDirectory))]),
            lines: printer.line(entry.name)
          )
        }
        guard isEmpty, !isDirectory else { return }
        // There is no such directory, but there may be a key.
        var request = Etcdserverpb.RangeRequest(key: name)
        request.keysOnly = true
        request.revision = level.revision
        for pair in try await connection.range(request).kvs {
          try list.add(
            .object([("name", .bytes(pair.key)), ("directory", .bool(false))]),
            lines: printer.line(pair.key)
          )
        }
      }
      invocation.remarkOnOmittedKeys(in: .prefix(level.prefix), connection)
    }
  }
}
