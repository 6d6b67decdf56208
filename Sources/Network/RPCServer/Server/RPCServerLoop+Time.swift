import MartletHTTP2
import MartletRPC
import NIOCore

// Deadlines, and requests that never arrive in full.
extension RPCServerLoop {
  /// How many times per `requestArrivalTimeout` the loop looks for late requests.
  private static let sweepsPerTimeout: Int64 = 4

  /// See `expire`.
  private static let graceNanoseconds: UInt64 = 1_000_000_000

  /// Sets the timer for a slot's deadline.
  func startDeadline(_ slot: CallSlot) {
    wheel.insert(slot.index, deadline: slot.deadline)
    // If the timer is set for an earlier time, it is set again when it fires.
    if slot.deadline < armedWake { arm() }
  }

  private func arm() {
    guard let wake = wheel.nextWake, wake < armedWake else { return }
    wakeTask?.cancel()
    armedWake = wake
    wakeTask = eventLoop.scheduleTask(deadline: .uptimeNanoseconds(wake)) { self.wake() }
  }

  private func wake() {
    armedWake = .max
    wakeTask = nil
    var expired: [Int] = []
    wheel.expire(now: NIODeadline.now().uptimeNanoseconds, into: &expired)
    // Ending one call may end others and reuse their slots, so each is looked up by its ID.
    let ids = expired.map { slots[$0].id }
    for id in ids {
      guard let slot = knownSlot(id) else { continue }
      expire(slot)
    }
    arm()
    flush()
  }

  /// gRPC's Go client reports a stream that ends in the middle of a message as `Internal: unexpected EOF`, whatever the
  /// status. Such a call therefore gets a grace period, in which the client's own timer ends it or the message is
  /// completed.
  private func expire(_ slot: CallSlot) {
    guard slot.unsentMessageBytes > 0, slot.stream != nil, !slot.isOverdue else {
      return abort(slot, .deadlineExceeded)
    }
    slot.isOverdue = true
    wheel.insert(slot.index, deadline: clock() + Self.graceNanoseconds)
  }

  /// Starts to look for late requests at regular intervals, for as long as there are connections.
  func startSweep() {
    guard sweepTask == nil else { return }
    let pause = TimeAmount.nanoseconds(
      max(1_000_000, configuration.requestArrivalTimeout.nanoseconds / Self.sweepsPerTimeout)
    )
    sweepTask = eventLoop.scheduleRepeatedTask(initialDelay: pause, delay: pause) { _ in
      self.sweep()
    }
  }

  private func sweep() {
    let timeout = UInt64(configuration.requestArrivalTimeout.nanoseconds)
    let now = NIODeadline.now().uptimeNanoseconds
    for slot in slots {
      if let bytes = slot.stream?.receivedBytes, bytes > slot.arrival.bytes {
        slot.arrival = (bytes, now)
      }
      guard slot.arrival.time + timeout < now else { continue }
      switch slot.phase {
      case .headers, .httpBody:
        dropLate(slot)
      case .call where !slot.hasMessage && !methods[slot.method].info.requestStreaming:
        abort(slot, RPCStatus(.deadlineExceeded, "request did not arrive in full in time"))
      default:
        break
      }
    }
    flush()
    if connections.isEmpty { sweepTask.take()?.cancel() }
  }

  private func dropLate(_ slot: CallSlot) {
    guard let connection = slot.connection, let stream = slot.stream else { return }
    closeSlot(slot)
    connection.http2?.reset(stream, errorCode: ServerConnection.cancelCode)
    touch(connection)
  }

  /// Stops all timers. The loop serves no more calls after that.
  func stopTimers() {
    wakeTask?.cancel()
    wakeTask = nil
    sweepTask?.cancel()
    sweepTask = nil
  }
}
