import MartletFlags
import MartletKeyTools
import MartletProto

/// `txn`: reads conditions and requests line by line, and sends them as a transaction.
enum TxnCommand {
  static let all = [
    Command(
      path: ["txn"],
      usage: "[options]",
      summary: "Read a transaction from standard input and execute it",
      flags: [
        Flag("interactive", short: "i", .bool, "", "Prompt for each part of the transaction")
      ],
      formats: .withoutTable,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("txn command does not accept argument")
    }
    let request = try read(invocation)
    try await invocation.withConnection { connection in
      let response: Etcdserverpb.TxnResponse = try await connection.txn(request)
      invocation.printer.txn(response)
      // A script must not go on as if its guarded requests had run. Those for etcdctl expect 0.
      let isSkipped: Bool =
        !response.succeeded && request.failure.isEmpty && !request.success.isEmpty
      if isSkipped, ProcessArguments.programName != "etcdctl" { throw Failure(.error, nil) }
    }
  }

  private static func read(_ invocation: Invocation) throws -> Etcdserverpb.TxnRequest {
    let isInteractive = invocation.flags.bool("interactive")
    var input = InputLines()
    func paragraph<Value>(_ prompt: String, _ parse: (String) throws -> Value) throws -> [Value] {
      if isInteractive { Streams.print(prompt) }
      var values: [Value] = []
      while true {
        guard let line = try input.next(), line.isWhole else {
          throw Failure(
            .invalidInput,
            "EOF",
            detail:
              "end each part with an empty line: compares, success requests and failure requests"
          )
        }
        let text = TxnText.trimmed(RawText.text(line.text))
        if text.isEmpty { return values }
        values.append(try parse(text))
      }
    }
    var request = Etcdserverpb.TxnRequest()
    request.compare = try paragraph("compares:") { try TxnText.compare($0) }
    request.success = try paragraph("success requests (get, put, del):") {
      try TxnText.operation($0, invocation)
    }
    request.failure = try paragraph("failure requests (get, put, del):") {
      try TxnText.operation($0, invocation)
    }
    return request
  }
}
