import DequeModule

/// Runs the procedures (`ProcedureHost`) of one life of a member on the simulation's thread, in an order that depends only on the seed.
/// A task runs only inside `run`, and suspends only in `wait` or for its children.
final class SimulatedTasks: TaskExecutor, @unchecked Sendable {
  private var jobs: Deque<UnownedJob> = []
  /// For each suspended task, what resumes it with its fallback.
  private var waits: [UInt64: () -> Void] = [:]
  private var waitCount: UInt64 = 0
  private var isRunning = false
  private(set) var hasEnded = false

  func enqueue(_ job: consuming ExecutorJob) { jobs.append(UnownedJob(job)) }

  /// `body` begins in the next call of `run`.
  func start(_ body: @escaping () async -> Void) {
    guard !hasEnded else { return }
    let body = Confined(body)
    Task(executorPreference: self) { await body.value() }
  }

  /// Runs the tasks until all of them are suspended.
  func run() {
    guard !isRunning else { return }
    isRunning = true
    while let job = jobs.popFirst() { job.runSynchronously(on: asUnownedTaskExecutor()) }
    isRunning = false
  }

  /// Suspends until `begin`'s argument is called for the first time. Returns `fallback` if the life ends or the task
  /// is cancelled before.
  func wait<Value: Sendable>(
    orElse fallback: Value,
    _ begin: (_ resume: @escaping (Value) -> Void) -> Void
  ) async -> Value {
    precondition(isRunning, "a procedure has left the simulation's thread")
    guard !hasEnded, !Task.isCancelled else { return fallback }
    waitCount += 1
    let number = waitCount
    return await withTaskCancellationHandler {
      await withUnsafeContinuation { continuation in
        let resume = { [self] (value: Value) in
          if waits.removeValue(forKey: number) != nil {
            continuation.resume(returning: value)
          }
        }
        waits[number] = { resume(fallback) }
        begin(resume)
      }
    } onCancel: {
      waits[number]?()
    }
  }

  /// Lets all tasks run to their end, without which they would never be freed.
  func end() {
    hasEnded = true
    for (_, resume) in waits.sorted(by: { $0.key < $1.key }) { resume() }
    run()
  }
}
