import Dispatch
import Synchronization

/// Waits for asynchronous work, since the commands of this program are synchronous.
func waitFor<Value: Sendable>(_ work: @escaping @Sendable () async throws -> Value) throws -> Value
{
  let done = DispatchSemaphore(value: 0)
  let result = Mutex<Result<Value, any Error>>(.failure(CancellationError()))
  Task {
    do {
      let value: Value = try await work()
      result.withLock { $0 = .success(value) }
    } catch {
      result.withLock { $0 = .failure(error) }
    }
    done.signal()
  }
  done.wait()
  return try result.withLock { $0 }.get()
}
