import ArgumentParser
import CMartletCrashReport
import Glibc
import MartletBase
import MartletFlags
import MartletMemberFiles
import MartletTerminal

/// The tools for data directories and snapshot files. None of them needs a running server.
@main
struct Martletutl: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "martletutl",
    abstract:
      "Offline tools for Martlet data directories and backups, and for Martlet and etcd snapshots.",
    discussion: """
      Commands and flags are compatible with etcdutl. A data directory that a server is using is \
      rejected, or waited for with --timeout DURATION (0: without a limit). \
      Exit codes, as in etcdutl: 0 success, 1 failure or invalid flags, 4 unsupported \
      output format, 128 wrong number of arguments or conflicting flags.
      """,
    subcommands: [
      SnapshotCommand.self, BackupCommand.self, RecoverCommand.self, ResyncCommand.self,
      DetachCommand.self, ConfirmMoveCommand.self, SetAsideCommand.self, MigrateCommand.self,
      DefragCommand.self,
      HashKVCommand.self,
      LogCommand.self, DatabaseCommand.self, KeyCommand.self, CompletionCommand.self,
      VersionCommand.self,
    ]
  )

  private static let failureCode: Int32 = 1
  private static let badFormatCode: Int32 = 4
  private static let badArgumentsCode: Int32 = 128

  static func main() {
    martlet_report_crashes("martletutl", Release.martlet)
    var command: any ParsableCommand
    let timeout: Duration?
    do {
      var arguments = CommandLineForm.normal(ProcessArguments.texts)
      timeout = try CommandLineForm.takeTimeout(from: &arguments)
      try BackupCommand.rejectEtcdForm(arguments)
      command = try parseAsRoot(arguments)
    } catch {
      end(error)
    }
    do {
      try run(&command, waitingForLock: timeout)
    } catch let error as Interrupted {
      Output.note("interrupted; incomplete files were removed")
      SignalHandler.die(of: error)
    } catch let error as UnsupportedFormat {
      fail("\(error)", code: badFormatCode)
    } catch let error as BadArguments {
      fail("\(error)", code: badArgumentsCode)
    } catch  where isOfTheParser(error) {
      end(error)
    } catch {
      ProgressDisplay.abandon()
      fail("\(error)", code: failureCode)
    }
  }

  private static func run(
    _ command: inout any ParsableCommand,
    waitingForLock timeout: Duration?
  ) throws {
    let start: ContinuousClock.Instant = .now
    while let timeout, timeout == .zero || .now < start + timeout {
      do {
        return try command.run()
      } catch DataDirectoryError.inUse, DataDirectoryError.etcdRuns {
        // So that a signal ends the wait.
        SignalHandler.end()
        usleep(100_000)
      }
    }
    try command.run()
  }

  /// Whether the error comes from the argument parser, because of invalid arguments or a request for
  /// help.
  private static func isOfTheParser(_ error: any Error) -> Bool {
    error is CleanExit || error is ExitCode || exitCode(for: error) != .failure
  }

  /// Ends the process when the parser has printed help, or when it or a command's `validate` has
  /// refused the arguments.
  private static func end(_ error: any Error) -> Never {
    let parserCode = exitCode(for: error)
    if parserCode.isSuccess { exit(withError: error) }
    let code = parserCode == .validationFailure ? failureCode : badArgumentsCode
    fail(fullMessage(for: error), code: code, isWhole: true)
  }

  private static func fail(_ message: String, code: Int32, isWhole: Bool = false) -> Never {
    fflush(nil)
    let message = ControlCharacters.escaped(message)
    StandardError.write(isWhole ? "\(message)\n" : "Error: \(message)\n")
    Glibc.exit(code)
  }
}
