import Glibc
import MartletClient
import MartletCredentials
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletThreads

/// `watch`.
enum WatchCommand {
  static let flags =
    [
      Flag(
        "interactive",
        short: "i",
        .bool,
        "",
        "Read watch requests from standard input, one per line"
      ),
      Flag("prefix", .bool, "", "Select all keys with the given prefix"),
      Flag("prev-kv", .bool, "", "Print the previous key-value pair with each event"),
      Flag("progress-notify", .bool, "", "Print periodic progress notifications"),
    ] + beginning.all

  private static let beginning = HistoryPointFlags(
    revision: "Start the watch at this revision",
    time: "Start the watch after this time"
  )

  static let all = [
    Command(
      path: ["watch"],
      usage: "[options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
      summary: "Watch a key or a range of keys for changes",
      flags: flags,
      formats: .withoutTable,
      takesFiles: true,
      keyArguments: 0..<2,
      run: run
    )
  ]

  /// The arguments of one watch.
  struct Request: Equatable {
    var range: [String]
    /// The command that is run for each event; empty for none.
    var command: [String]
  }

  /// Reads the arguments of a watch. Throws errors with etcdctl's wording.
  static func request(
    _ words: [String],
    countBeforeDash: Int?,
    environment key: String?,
    rangeEnd: String?
  ) throws -> Request {
    let own = Array(words.prefix(countBeforeDash ?? words.count))
    let command = Array(words.dropFirst(own.count))
    if countBeforeDash != nil, command.isEmpty {
      throw Failure.badArguments("bad number of arguments (found separator --, but no commands)")
    }
    if let key, !key.isEmpty {
      guard own.isEmpty else {
        throw Failure.badArguments("bad number of arguments (found conflicting environment key)")
      }
      return Request(
        range: [key] + (rangeEnd.map { $0.isEmpty ? [] : [$0] } ?? []),
        command: command
      )
    }
    guard !own.isEmpty else { throw Failure.badArguments("bad number of arguments") }
    guard own.count <= 2 else {
      throw Failure.badArguments("bad number of arguments (a command must follow the separator --)")
    }
    return Request(range: own, command: command)
  }

  private static func run(_ invocation: Invocation) async throws {
    let request = invocation.flags.bool("interactive") ? nil : try request(invocation)
    try await invocation.withConnection { connection in
      if let request {
        let watch = try await start(request, invocation, connection)
        try await follow(watch, request, invocation.printer)
      } else {
        try await readLines(invocation, connection)
      }
    }
  }

  private static func request(_ invocation: Invocation) throws -> Request {
    try request(
      invocation.arguments,
      countBeforeDash: invocation.countBeforeDash,
      environment: variable("ETCDCTL_WATCH_KEY"),
      rangeEnd: variable("ETCDCTL_WATCH_RANGE_END")
    )
  }

  private static func variable(_ name: String) -> String? {
    getenv(name).map { RawText.text($0) }
  }

  /// Reads lines from standard input, and starts a watch for each line that asks for one.
  private static func readLines(_ invocation: Invocation, _ connection: Connection) async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      defer { group.cancelAll() }
      let input = SharedInput()
      var watches: [Watch] = []
      while let text = try await input.next() {
        let words = try TxnText.words(TxnText.trimmed(text))
        switch words.first {
        case "progress": for watch in watches { await watch.requestProgress() }
        case "watch" where words.count == 1 && variable("ETCDCTL_WATCH_KEY") == nil:
          Streams.warn("Invalid command \(text) (command type or key is not provided)")
        case "watch":
          let inner = try inner(Array(words.dropFirst()), invocation)
          let request = try request(inner)
          let watch = try await start(request, inner, connection)
          watches.append(watch)
          group.addTask { try await follow(watch, request, invocation.printer) }
        case nil: Streams.warn("Invalid command: \(text) (watch and progress supported)")
        default: Streams.warn("Invalid command \(text) (only support watch)")
        }
      }
    }
    throw Failure(.invalidInput, "error reading watch request line: EOF")
  }

  /// Reads the arguments after `watch` on a line of the input. As in etcdctl, invalid arguments end the
  /// whole command.
  private static func inner(
    _ words: [String],
    _ invocation: Invocation
  ) throws -> Invocation {
    let parser = CommandLineParser(commands: [], globals: GlobalFlags.all)
    let parsed: CommandLineParser.Result
    do throws(CommandLineParser.Misuse) {
      parsed = try parser.parse(all[0], words)
    } catch {
      throw Failure.badArguments(error.message)
    }
    guard case .run(let command, let flags, let arguments, let count) = parsed else {
      throw Failure.badArguments("pflag: help requested")
    }
    return Invocation(
      command: command,
      flags: flags,
      arguments: arguments,
      countBeforeDash: count,
      format: invocation.format
    )
  }

  /// Reads the lines of standard input on another thread, so that waiting for input does not block the
  /// watches. Only one task calls `next`, so `lines` is handed from thread to thread but never shared.
  private final class SharedInput: Sendable {
    private nonisolated(unsafe) var lines = InputLines()

    func next() async throws -> String? {
      let result = await BlockingWork.runToEnd(name: "martlet-input") {
        Result { try self.lines.next() }
      }
      guard let line = try result.get(), line.isWhole else { return nil }
      return RawText.text(line.text)
    }
  }

  private static func start(
    _ request: Request,
    _ invocation: Invocation,
    _ connection: Connection
  ) async throws -> Watch {
    let flags = invocation.flags
    let options = WatchOptions(
      startRevision: try await beginning.point(in: flags).startRevision(connection),
      includesPrevious: flags.bool("prev-kv"),
      reportsProgress: flags.bool("progress-notify")
    )
    let range = try range(request.range, isPrefix: flags.bool("prefix"))
    return try await connection.client.watch(range, options)
  }

  /// Prints the events of a watch. Throws `Failure` when the server cancels it.
  private static func follow(
    _ watch: Watch,
    _ request: Request,
    _ printer: Printer
  ) async throws {
    do {
      for try await batch in watch.batches { try await show(batch, request.command, printer) }
    } catch let error as ClientError {
      throw canceled(error, printer)
    }
  }

  private static func range(_ words: [String], isPrefix: Bool) throws -> KeyRange {
    if isPrefix {
      guard words.count == 1 else {
        throw Failure.badArguments(
          "`range_end` and `--prefix` are mutually exclusive"
        )
      }
      return words[0].isEmpty ? .all : .prefix(RawText.bytes(words[0]))
    }
    guard words.count > 1 else { return .key(RawText.bytes(words[0])) }
    return .range(from: RawText.bytes(words[0]), to: RawText.bytes(words[1]))
  }

  private static func show(
    _ batch: WatchBatch,
    _ command: [String],
    _ printer: Printer
  ) async throws {
    if batch.events.isEmpty { printer.print("progress notify: \(batch.revision)") }
    printer.watch(.init(header: batch.header.message, events: batch.events.map(\.message)))
    guard !command.isEmpty else { return }
    // As in etcdctl, the command has no input. It would take the lines of an interactive session.
    let nothing: Int32 = open("/dev/null", O_RDONLY | O_CLOEXEC)
    defer { close(nothing) }
    for event in batch.events {
      let end = try await ChildProcess.run(
        command,
        environment: [
          "ETCD_WATCH_REVISION=\(event.revision)",
          "ETCD_WATCH_EVENT_TYPE=\"\(event.kind == .put ? "PUT" : "DELETE")\"",
          "ETCD_WATCH_KEY=\(KeyText.quoted(event.key))",
          "ETCD_WATCH_VALUE=\(KeyText.quoted(event.keyValue.value))",
        ],
        redirecting: nothing < 0 ? [:] : [STDIN_FILENO: nothing]
      )
      if let failure = end.failure {
        let words = command.map { GoText.quoted($0) }.joined(separator: " ")
        Streams.warn("command [\(words)] error (\(failure))")
        throw Failure(.error, nil)
      }
    }
  }

  /// Prints why the server cancelled a watch, and returns the failure for the command.
  private static func canceled(
    _ error: ClientError,
    _ printer: Printer
  ) -> Failure {
    guard error.code == .compacted || error.code == .watchCanceled else { return Failure(error) }
    Streams.warn("watch was canceled (\(error.message))")
    let header = error.header?.message ?? Etcdserverpb.ResponseHeader()
    printer.watch(
      .init(
        header: header,
        events: [],
        compactRevision: error.compactRevision ?? 0,
        isCanceled: true
      )
    )
    return Failure(.interrupted, "watch is canceled by the server")
  }
}
