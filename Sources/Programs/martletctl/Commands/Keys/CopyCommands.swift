import MartletClient
import MartletFlags
import MartletKeyTools

/// `cp` and `mv`.
enum CopyCommands {
  private static let flags = [
    Flag("allow-empty", .bool, "", "Treat an empty source or destination as the top level"),
    Flag("force", .bool, "", "Overwrite keys that have a different value or lease"),
    Flag(
      "prefix",
      .bool,
      "",
      "Treat the source as a prefix, even if it does not end with a slash"
    ),
  ]

  static let all = [
    Command(
      path: ["cp"],
      usage: "[options] <source> <destination>",
      summary: "Copy a key or a directory of keys",
      flags: flags,
      formats: .unchecked,
      keyArguments: 0..<2
    ) { try await run($0, isMove: false) },
    Command(
      path: ["mv"],
      usage: "[options] <source> <destination>",
      summary: "Move a key or a directory of keys",
      flags: flags,
      formats: .unchecked,
      keyArguments: 0..<2
    ) { try await run($0, isMove: true) },
  ]

  /// Interprets the arguments: a source that ends with a slash is a directory, and the destination
  /// is then one too. One key that is copied to a directory keeps the last part of its name.
  static func names(
    _ source: [UInt8],
    _ destination: [UInt8],
    isPrefix: Bool
  ) -> (source: [UInt8], destination: [UInt8], isPrefix: Bool) {
    let slash = UInt8(ascii: "/")
    if isPrefix { return (source, destination, true) }
    if source.last == slash {
      let isDirectory = destination.isEmpty || destination.last == slash
      return (source, isDirectory ? destination : destination + [slash], true)
    }
    guard destination.last == slash else { return (source, destination, false) }
    return (source, destination + (source.split(separator: slash).last ?? []), false)
  }

  private static func run(_ invocation: Invocation, isMove: Bool) async throws {
    let flags = invocation.flags
    guard invocation.arguments.count == 2 else {
      throw Failure.badArguments("\(invocation.command.name) takes a source and a destination")
    }
    let names = names(invocation.bytes(0), invocation.bytes(1), isPrefix: flags.bool("prefix"))
    // An empty argument is usually a shell variable that is not set.
    if names.source.isEmpty || names.destination.isEmpty,
      !names.isPrefix || !flags.bool("allow-empty")
    {
      let failure = Failure.badArguments(
        "the \(names.source.isEmpty ? "source" : "destination") is empty"
      )
      throw names.isPrefix
        ? failure.adding("use --allow-empty to treat it as the top level") : failure
    }
    guard names.source != names.destination else {
      throw Failure.badArguments("the source and the destination are the same")
    }
    try await invocation.withKeys { connection in
      var copy = KeyCopy(
        connection,
        from: names.source,
        to: names.destination,
        isPrefix: names.isPrefix
      )
      copy.isMove = isMove
      copy.overwrites = flags.bool("force")
      if copy.overwrites, copy.isOverlapping {
        throw Failure.badArguments(
          "--force cannot be used when one prefix contains the other: keys could be lost"
        )
      }
      try await run(copy)
    }
  }

  private static func run(_ copy: KeyCopy) async throws {
    let verb = copy.isMove ? "moved" : "copied"
    var result = KeyCopy.Result()
    do {
      try await LongWork.run(copy.isMove ? "moving" : "copying", isWanted: true) { work in
        try await copy.run(&result) {
          try work.advance($0.doneCount + $0.equalCount, of: $0.totalCount)
        }
      }
    } catch {
      throw failure(error, copy).adding(
        "\(result.doneCount) of \(result.totalCount) keys were \(verb)"
      )
    }
    guard result.totalCount > 0 else {
      let name = KeyText.quoted(copy.source)
      throw Failure(
        .error,
        copy.isPrefix ? "no keys found with prefix \(name)" : "key \(name) not found"
      )
    }
    let rest = result.equalCount > 0 ? ", \(result.equalCount) were there already" : ""
    Streams.print("\(verb) \(result.doneCount) keys\(rest)")
  }

  private static func failure(_ error: any Error, _ copy: KeyCopy) -> Failure {
    let failure = Failure(writing: error)
    guard error is KeyCopy.Occupied else { return failure }
    return failure.adding(
      copy.isOverlapping
        ? "choose another destination" : "the value or the lease differs; use --force to overwrite"
    )
  }
}
