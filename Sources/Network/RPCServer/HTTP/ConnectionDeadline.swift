import NIOCore

/// Closes a connection at a time that moves with each request. Confined to the connection's event
/// loop.
///
/// The event loop is asked to wake up only when it would not do so before that time anyway:
/// scheduling and cancelling a task for each request would take a large part of the time of a
/// response.
final class ConnectionDeadline {
  private let channel: any Channel
  private var time: NIODeadline?
  private var wakeUp: (time: NIODeadline, task: Scheduled<Void>)?

  init(_ channel: any Channel) {
    self.channel = channel
  }

  /// Closes the connection after `delay`, unless another call of this object comes first.
  func set(in delay: TimeAmount) {
    let time = NIODeadline.now() + delay
    self.time = time
    if let wakeUp, wakeUp.time <= time { return }
    wakeUp?.task.cancel()
    wake(at: time)
  }

  /// Lets the connection live for as long as it likes.
  func clear() {
    time = nil
  }

  /// Must be called when the connection has ended.
  func cancel() {
    time = nil
    wakeUp?.task.cancel()
    wakeUp = nil
  }

  private func wake(at time: NIODeadline) {
    let eventLoop = channel.eventLoop.assumeIsolatedUnsafeUnchecked()
    wakeUp = (time, eventLoop.scheduleTask(deadline: time) { self.wokeUp() })
  }

  private func wokeUp() {
    wakeUp = nil
    guard let time else { return }
    if time <= .now() { channel.close(promise: nil) } else { wake(at: time) }
  }
}
