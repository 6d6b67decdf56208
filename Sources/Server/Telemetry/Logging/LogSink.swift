import Glibc
package import Logging
package import MartletConfiguration
import MartletThreads
import Synchronization

/// The open outputs of a log. Any thread may write, and lines never mix. A thread of its own writes them (`LogLines`), so
/// that a hung disk or a full pipe stops no caller. A write that fails is dropped, because a log must not stop a server.
package final class LogSink: Sendable {
  /// The maximum length of a line in bytes, its end included. Longer lines are cut, which bounds what a pipe
  /// or a full disk can leave incomplete.
  package static let lineBytesMax = 64 << 10

  private enum Target {
    case shared(Int32)
    case file(LogFile)
    case journal(Journal)
  }

  /// A failed rotation that the log has not reported yet. The writing thread cannot log it itself.
  private final class RotationFailure: Sendable {
    let unreported = Mutex<(path: String, reason: String)?>(nil)
  }

  private let lines = LogLines()
  private let rotationFailure = RotationFailure()

  /// Opens the outputs. Files are made with mode 0600, appended to, and rotated as `rotation` says.
  /// `journalPath` is the socket of systemd's journal; nil stands for the usual one.
  ///
  /// Throws when a file cannot be opened, or there is no journal; the message names it and says why.
  package init(
    _ outputs: [LogSettings.Output],
    rotation: LogRotation? = nil,
    journalPath: String? = nil
  ) throws(ConfigurationError) {
    var all: [Target] = []
    for output in outputs {
      var action = "connect to systemd/journal"
      do throws(LogFile.OpenFailure) {
        switch output {
        case .standardError: all.append(.shared(STDERR_FILENO))
        case .standardOutput: all.append(.shared(STDOUT_FILENO))
        case .journal:
          all.append(.journal(try Journal(socketPath: journalPath ?? Journal.socketPath)))
        case .file(let path):
          action = "open \(path)"
          all.append(.file(try LogFile(path: path, rotation: rotation)))
        }
      } catch {
        Self.close(all)
        throw .invalid("--log-outputs: cannot \(action): \(error.reason).")
      }
    }
    do {
      try lines.start { [all, rotationFailure] nextLine in
        var targets = all
        while let line = nextLine() { Self.write(line, to: &targets, rotationFailure) }
        Self.close(targets)
      }
    } catch {
      Self.close(all)
      throw .invalid("\(error).")
    }
  }

  deinit {
    flush()
    lines.close()
  }

  private static func close(_ targets: [Target]) {
    for target in targets {
      switch target {
      case .shared: break
      case .file(let file): file.close()
      case .journal(let journal): journal.close()
      }
    }
  }

  /// Writes one line; the line end is added here. The level is only used by the journal, as the line's
  /// priority.
  package func write(_ line: consuming String, level: Logger.Level = .info) {
    var bytes = Array(line.utf8.prefix(Self.lineBytesMax - 1))
    bytes.append(0x0a)
    lines.add(LogLines.Line(bytes: bytes, level: level))
  }

  /// Waits until the lines so far are written, unless the outputs stall for seconds.
  package func flush() { lines.flush() }

  /// Returns the number of lines that were dropped since the last call, once the outputs take lines again.
  func takeDroppedCount() -> Int { lines.takeDroppedCount() }

  /// Returns a file whose rotation has begun to fail since the last call.
  func takeRotationFailure() -> (path: String, reason: String)? {
    rotationFailure.unreported.withLock { $0.take() }
  }

  private static func write(
    _ line: LogLines.Line,
    to targets: inout [Target],
    _ failure: RotationFailure
  ) {
    line.bytes.withUnsafeBytes { bytes in
      for index in targets.indices {
        switch targets[index] {
        case .shared(let descriptor): write(bytes, to: descriptor)
        case .file(var file):
          let hadFailed = file.rotationFailure != nil
          file.willWrite(bytes.count)
          if !hadFailed, let reason = file.rotationFailure {
            let path = file.path
            failure.unreported.withLock { $0 = (path, reason) }
          }
          targets[index] = .file(file)
          write(bytes, to: file.descriptor)
        case .journal(let journal):
          // The journal takes no lines while it restarts.
          if !journal.write(bytes, level: line.level) { write(bytes, to: STDERR_FILENO) }
        }
      }
    }
  }

  private static func write(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = Glibc.write(
        descriptor,
        UnsafeRawBufferPointer(rebasing: rest).baseAddress,
        rest.count
      )
      if count < 0 && errno == EINTR { continue }
      guard count > 0 else { return }
      rest = rest.dropFirst(count)
    }
  }
}
