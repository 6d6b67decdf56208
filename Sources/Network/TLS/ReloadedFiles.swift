package import Logging
import MartletBase
import Synchronization

/// A value that is loaded from files and reloaded when they change. If the changed files are invalid, the
/// previous value stays in use.
package final class ReloadedFiles<Value: Sendable>: Sendable {
  typealias Amendment = @Sendable (Value) throws(TLSError) -> Value

  private let paths: [String]
  private let load: @Sendable () throws(TLSError) -> Value
  /// The value, and the stamps of the files from which it was loaded.
  private let state: Mutex<(value: Value, stamps: [FileStamp])>
  /// Applied to every loaded value. Its lock orders the updates of `state`, and is never held while files are read.
  private let amendment = Mutex<Amendment>({ $0 })
  private let lastFailure = Mutex<TLSError?>(nil)
  private let refused = RefusedFiles.makeLog()

  package init(
    _ paths: [String],
    load: @escaping @Sendable () throws(TLSError) -> Value
  ) throws(TLSError) {
    let stamps = paths.map { FileStamp($0) }
    let value = try load()
    self.paths = paths
    self.load = load
    state = Mutex((value, stamps))
  }

  package var value: Value { state.withLock { $0.value } }

  /// Why the last reload failed; nil if the files are loaded.
  var failure: TLSError? { lastFailure.withLock { $0 } }

  /// Changes the value now, and again after each reload until the next call. Does not wait for a reload in progress.
  func amend(_ change: @escaping Amendment) throws(TLSError) {
    try amendment.withLock { amendment throws(TLSError) in
      let changed = try change(value)
      state.withLock { $0.value = changed }
      amendment = change
    }
  }

  /// Reloads the value if a file has changed. A failure is logged as `message`, and the next call tries again.
  /// Blocks on the disk, so it must not run on an event loop. One caller at a time.
  package func reloadIfChanged(
    _ logger: Logger,
    onFailure message: Logger.Message
  ) -> ServerTLS.Reload {
    // Taken before loading, so that a concurrent change is detected by the next call.
    let stamps = paths.map { FileStamp($0) }
    var failure: TLSError?
    defer { lastFailure.withLock { $0 = failure } }
    guard state.withLock({ $0.stamps != stamps }) else { return .unchanged }
    do throws(TLSError) {
      let loaded = try load()
      try amendment.withLock { amendment throws(TLSError) in
        let value = try amendment(loaded)
        state.withLock { $0 = (value, stamps) }
      }
      return .reloaded
    } catch {
      failure = error
      if refused.isNew(RefusedFiles(stamps: stamps, error: error)) {
        logger.error(message, metadata: ["cause": "\(error)"])
      }
      return .refused(error)
    }
  }
}
