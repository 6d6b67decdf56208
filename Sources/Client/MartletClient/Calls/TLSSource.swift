import Dispatch
import Logging
import MartletBase
import MartletTLS
import Synchronization

/// A client's certificate and authorities, which are read again when their files have changed.
final class TLSSource: Sendable {
  private let files: ReloadedFiles<ClientTLS>
  /// The tasks that wait for the reload in progress, and when they stop waiting; nil without a reload.
  private let reload = Mutex<(waiters: [OneShot<Void>], end: ContinuousClock.Instant)?>(nil)
  private let logger: Logger
  private let renewals = DispatchQueue(label: "martlet-files")

  private static let patience: Duration = .milliseconds(500)

  /// Blocks on the disk.
  init(_ tls: ClientConfiguration.TLS, logger: Logger) throws(TLSError) {
    self.logger = logger
    let paths: [String?] = [
      tls.authoritiesFile, tls.certificateFile, tls.keyFile, tls.inlineFile?.path,
    ]
    files = try ReloadedFiles(paths.compactMap { $0 }) { () throws(TLSError) in
      var settings = tls.settings
      try tls.inlineFile?.read(&settings)
      return try ClientTLS(settings)
    }
  }

  var current: ClientTLS { files.value }

  /// Reads changed files on another thread, and waits for at most half of `time`. While their file system hangs, or they
  /// are invalid because they are half written, the previous ones stay in use.
  func refresh(within time: Duration?) async {
    let done = OneShot<Void>()
    let now = ContinuousClock.now
    let rest: Duration = reload.withLock { reload in
      if reload == nil { DispatchQueue(label: "martlet-files").async { self.reloadFiles() } }
      var current = reload.take() ?? ([], now + Self.patience)
      if now < current.end { current.waiters.append(done) }
      reload = current
      return current.end - now
    }
    await done.wait(atMost: min(rest, time.map { $0 / 2 } ?? rest))
  }

  /// Runs `body` on another thread, because a file system may hang. After a timeout or a cancellation, it may still run.
  func withFiles<Value: Sendable>(
    within time: Duration?,
    _ body: @escaping @Sendable () throws(TLSError) -> Value
  ) async throws(ClientError) -> Value {
    let outcome = Observed<Result<Value, TLSError>?>(nil)
    let done = OneShot<Void>()
    renewals.async {
      let result = Result(catching: body)
      outcome.update { $0 = result }
      done.give()
    }
    await done.wait(atMost: time)
    switch outcome.read({ $0 }) {
    case .success(let value): return value
    case .failure(let error): throw ClientError(.other, error.description, outcome: .refused)
    case nil where Task.isCancelled: throw .canceled(.unknown)
    case nil:
      throw ClientError(.deadlineExceeded, "the client's files do not respond", outcome: .unknown)
    }
  }

  private func reloadFiles() {
    _ = files.reloadIfChanged(
      logger,
      onFailure: "failed to reload the TLS files; keeping the old ones"
    )
    for waiter in reload.withLock({ $0.take() })?.waiters ?? [] { waiter.give() }
  }
}
