import Logging
import MartletJSON
import MartletMember
import MartletPodRules
import MartletTLS
import MartletThreads
import Synchronization

/// Shows a pod's status in its log, in its condition, and in an event if an operator is needed. Thread-safe.
final class StatusPublisher: Sendable {
  private let api: KubernetesAPI
  private let pod: String
  private let tasks: FailingTasks
  private let logger: Logger
  private let latest = Mutex(PodStatus(.starting, "The pod is starting."))
  private let changes = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

  private static let retryInterval: Duration = .seconds(2)
  /// Kubernetes deletes an event after an hour.
  private static let reminderInterval: Duration = .seconds(1800)

  init(pod: String, api: KubernetesAPI, tasks: FailingTasks, logger: Logger) {
    self.pod = pod
    self.api = api
    self.tasks = tasks
    self.logger = logger
  }

  var current: PodStatus { latest.withLock { $0 } }

  /// Does not wait for the API.
  func publish(_ status: PodStatus) {
    guard latest.withLock({ exchange(&$0, with: status) }) != status else { return }
    logger.log(
      level: status.needsOperator ? .error : .notice,
      "the pod's status has changed",
      metadata: ["reason": "\(status.reason.rawValue)", "message": "\(status.message)"]
    )
    changes.continuation.yield()
  }

  /// The background job.
  func run() async {
    let reminders = Task {
      while await Task.pause(for: Self.reminderInterval) {
        if current.needsOperator { changes.continuation.yield() }
      }
    }
    defer { reminders.cancel() }
    for await _ in changes.stream {
      let isSent: Bool = await tasks.attempt("publishing the pod's status") {
        try await send(current)
      }
      if !isSent, await Task.pause(for: Self.retryInterval) { changes.continuation.yield() }
    }
  }

  private func send(_ status: PodStatus) async throws {
    let time: JSONValue = .string(WallClock.text(WallClock.seconds()))
    let reason: JSONValue = .string(status.reason.rawValue)
    let message: JSONValue = .string(status.message)
    let condition: JSONValue = [
      "type": .string("MartletMember"),
      "status": .string(status.isServing ? "True" : "False"),
      "reason": reason, "message": message, "lastTransitionTime": time,
    ]
    let patch: JSONValue = ["status": ["conditions": .array([condition])]]
    let uid: String? = try await api.call(.strategicMerge(patch), "pods", pod, "status").metadata?
      .uid
    // `kubectl describe` omits the messages of conditions.
    guard status.needsOperator else { return }
    let subject: JSONValue = [
      "apiVersion": .string("v1"), "kind": .string("Pod"), "namespace": .string(api.namespace),
      "name": .string(pod), "uid": uid.map { .string($0) },
    ]
    let event: JSONValue = [
      "metadata": ["generateName": .string("\(pod)-")], "involvedObject": subject,
      "type": .string("Warning"),
      "reason": reason, "message": message, "source": ["component": .string("martlet")],
      "firstTimestamp": time, "lastTimestamp": time, "count": .integer(1),
    ]
    try await api.call(.create(event), "events")
  }
}
