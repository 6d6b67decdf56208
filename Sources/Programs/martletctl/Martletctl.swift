import CMartletCrashReport
import FoundationEssentials
import Glibc
import MartletBase
import MartletCredentials
import MartletFlags

/// The command-line client for Martlet and etcd.
@main
struct Martletctl {
  static func main() async {
    martlet_report_crashes("martletctl", Release.martlet)
    signal(SIGPIPE, SIG_IGN)
    _ = ChildProcess.inheritedDescriptors
    // The arguments are read as bytes, because they may contain invalid UTF-8.
    let words = ProcessArguments.map { RawText.text($0) }
    do {
      try await run(words, environment: ProcessInfo.processInfo.environment)
    } catch {
      let failure = Failure(any: error)
      if let message = failure.message { Streams.warn("Error: \(message)") }
      if let detail = failure.detail { Streams.warn("  (\(detail))") }
      if let explanation = failure.explanation { Streams.warn(explanation) }
      exit(failure.status)
    }
    exit(ExitCode.success.rawValue)
  }

  /// Reads the arguments and runs the command.
  static func run(_ words: [String], environment: [String: String]) async throws {
    if await CompletionCommands.answer(words, environment: environment) { return }
    if try await LockGuard.serve(words) { return }
    let parser = CommandLineParser(commands: CommandTable.all, globals: GlobalFlags.all)
    switch try parse(words, parser) {
    case .help(let command): Streams.print(Usage.text(of: command))
    case .groupHelp(let words): Streams.print(Usage.text(ofGroup: words, CommandTable.all))
    case .run(let command, var flags, let arguments, let countBeforeDash):
      try GlobalFlags.apply(environment: environment, to: &flags)
      guard !command.path.isEmpty else {
        Streams.print(Usage.text(ofGroup: [], CommandTable.all))
        return
      }
      let invocation = Invocation(
        command: command,
        flags: flags,
        arguments: arguments,
        countBeforeDash: countBeforeDash,
        format: try OutputFormat.named(flags["write-out"], among: command.formats)
      )
      do {
        try await command.run(invocation)
      } catch {
        throw await invocation.explainingQuorum(Failure(any: error))
      }
    }
  }

  private static func parse(
    _ words: [String],
    _ parser: CommandLineParser
  ) throws -> CommandLineParser.Result {
    do throws(CommandLineParser.Misuse) {
      return try parser.parse(words)
    } catch {
      if let flag = error.suggestion, Streams.isTerminal(STDOUT_FILENO) {
        throw Failure(.error, "\(error.message)\nDid you mean \(flag)?")
      }
      // The usage goes to standard output, as in etcdctl, because scripts may read it there.
      if let command = error.command, !command.path.isEmpty {
        Streams.print(Usage.text(of: command))
      }
      throw Failure(.error, error.message)
    }
  }
}
