package import MartletReplica
import MartletThreads

/// Runs the replica: in each turn it takes all inputs that wait and carries out what the replica
/// asks for.
///
/// A thread of its own does that, and sleeps until there is more input or a tick is due. While
/// there is little to do, the thread that delivers an input runs the turn itself (`process`), which
/// saves waking other threads.
package final class ReplicaThread: Sendable {
  private let inbox: ReplicaInbox
  private let results: any ReplicaResults
  private let thread: WorkerThread

  /// Processes what is posted to `inbox`, including what was posted before.
  init(_ inbox: ReplicaInbox, _ loop: ReplicaLoop) throws {
    self.inbox = inbox
    results = loop.results
    thread = try WorkerThread(name: "martlet-replica") { loop.run() }
    inbox.install(loop)
  }

  /// Leaves an input to the replica's thread. Returns false when the replica has stopped.
  @discardableResult
  package func post(_ input: Input) -> Bool {
    inbox.mailbox.post(input)
  }

  /// See `ReplicaInbox.process`.
  @discardableResult
  package func process(_ input: Input) -> Bool {
    inbox.process(input)
  }

  /// See `Mailbox.ask`.
  package func ask<Result: Sendable>(
    ifStopped stopped: Result,
    _ input: (@escaping @Sendable (Result) -> Void) -> Input
  ) async -> Result {
    await inbox.mailbox.ask(ifStopped: stopped, input)
  }

  /// See `Mailbox.call`.
  package func call<Response>(_ call: ReplicaCall<Response>) async -> Response? {
    await inbox.mailbox.call(call)
  }

  /// Calls `respond` on the replica's thread, or with nil when the replica has stopped.
  package func call<Response>(
    _ call: ReplicaCall<Response>,
    respond: @escaping @Sendable (Response?) -> Void
  ) {
    if !post(.call(call.responding(to: respond))) { respond(nil) }
  }

  /// Blocks the calling thread until the replica responds. Returns nil when it has stopped.
  package func callAndWait<Response>(_ call: ReplicaCall<Response>) -> Response? {
    askAndWait(ifStopped: nil) { .call(call.responding(to: $0)) }
  }

  /// Like `ask`, for a thread that may block.
  package func askAndWait<Result: Sendable>(
    ifStopped stopped: Result,
    _ input: (@escaping @Sendable (Result) -> Void) -> Input
  ) -> Result {
    let responses = Mailbox<Result>()
    guard post(input { responses.post($0) }) else { return stopped }
    return responses.takeOne() ?? stopped
  }

  /// Finishes what was posted, stops the log writer and the flush worker, and ends the thread. Posts are
  /// refused from then on.
  package func stop() {
    inbox.mailbox.post(.stop)
    thread.join()
    var rest: [Input] = []
    inbox.close(&rest)
    // Inputs that came too late are rejected here, so that no caller waits for a response in vain.
    for input in rest { input.refuse(results) }
  }
}
