import CMartletSubreaper
import Glibc
import MartletClient
import MartletThreads
import Synchronization

/// Ends the command of `lock` before its lease can expire, even if the holder was killed or stopped.
///
/// The command runs below a second martletctl, the *guard*. Through a socket, the holder tells the guard regularly until when
/// the lease is certain to last. When only a grace period is left, or the socket's data ends, the command gets SIGTERM. SIGKILL
/// follows after that period.
enum LockGuard {
  private enum Alarm {
    /// The holder has lost the lock, which it reports itself, or has died.
    case holderGone
    case leaseNotRenewed
  }

  /// The guard's first argument. The socket's descriptor, the grace period in milliseconds and the command follow.
  private static let role: String = "__guard"
  private static let graceMax: Duration = .seconds(10)
  /// A process can start another one before SIGKILL reaches it.
  private static let killInterval: Duration = .milliseconds(50)

  // MARK: The holder

  /// Runs the command until it ends. A cancellation stands for the loss of the lock. Returns the end of the guard, which has
  /// the command's status and has reported its failure.
  static func run(
    _ command: [String],
    environment: [String],
    holding lease: HeldLease
  ) async throws -> ChildProcess.End {
    var ends: [Int32] = [-1, -1]
    let kind = Int32(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue)
    guard socketpair(AF_UNIX, kind, 0, &ends) == 0 else {
      throw Failure(.error, "cannot start the command: \(SystemError.text(errno))")
    }
    defer { for end in ends { close(end) } }
    let own: Int32 = ends[0]
    let guards: Int32 = ends[1]
    let grace: Duration = min(lease.ttl / 5, graceMax)
    let milliseconds = Int64(grace / .milliseconds(1))
    sendExpiry(of: lease, to: own)
    let process = try SupervisedProcess(
      [RawText.text(martlet_program_path()), role, "\(guards)", "\(milliseconds)"] + command,
      environment: environment,
      redirecting: [guards: guards]
    )
    return await withTaskGroup(of: Void.self, returning: ChildProcess.End.self) { group in
      defer { group.cancelAll() }
      group.addTask {
        while await Task.pause(for: grace / 4), !lease.isLost { sendExpiry(of: lease, to: own) }
        shutdown(own, Int32(SHUT_WR))
      }
      return await process.wait()
    }
  }

  private static func sendExpiry(of lease: HeldLease, to socket: Int32) {
    let now: MonotonicTime = .now
    var expiry: UInt64 = now.advanced(by: lease.timeLeft).nanoseconds
    _ = send(socket, &expiry, MemoryLayout<UInt64>.size, Int32(MSG_DONTWAIT))
  }

  // MARK: The guard

  /// Returns false if these are not the arguments of a guard. Throws the command's failure.
  static func serve(_ words: [String]) async throws -> Bool {
    guard words.count > 3, words[0] == role, let socket = Int32(words[1]),
      let milliseconds = Int64(words[2])
    else { return false }
    let grace: Duration = .milliseconds(milliseconds)
    _ = fcntl(socket, F_SETFD, FD_CLOEXEC)
    // Neither `killall martletctl` nor a signal to the holder's process group, in which the command stays, ends the guard.
    martlet_rename_process("martlet-guard")
    let signals = TerminationSignal()
    defer { withExtendedLifetime(signals) {} }
    let command = try SupervisedProcess(Array(words[3...]))
    // With only a group of its own, the end of the command could count as orphaning the holder's group, which gets SIGHUP then.
    setsid()

    let raised = RaisedAlarm()
    let ending = Task {
      let alarm: Alarm = await BlockingWork.runToEnd(name: "martlet-lease") {
        waitForAlarm(at: socket, grace: grace)
      }
      raised.alarm.withLock { $0 = alarm }
      command.terminateAll()
      try await Task.sleep(for: grace)
      while true {
        command.killAll()
        try await Task.sleep(for: killInterval)
      }
    }
    defer { ending.cancel() }
    let end: ChildProcess.End = await command.wait()
    switch raised.alarm.withLock({ $0 }) {
    case .holderGone: throw Failure(.error, nil)
    case .leaseNotRenewed:
      throw Failure(.error, "the command was ended, because its lease was not renewed in time")
    case nil:
      guard let failure = end.failure else { return true }
      throw Failure(status: end.status, failure)
    }
  }

  private final class RaisedAlarm: Sendable {
    let alarm = Mutex<Alarm?>(nil)
  }

  private static func waitForAlarm(at socket: Int32, grace: Duration) -> Alarm {
    // The holder has sent the first expiry before it started the guard.
    var expiry: UInt64 = 0
    while true {
      let left: Duration =
        .nanoseconds(MonotonicTime(nanoseconds: expiry).nanoseconds(since: .now)) - grace
      var wanted = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
      let readyCount = poll(&wanted, 1, Int32(clamping: Int64(max(left, .zero) / .milliseconds(1))))
      if readyCount == 0 { return .leaseNotRenewed }
      if readyCount > 0, read(socket, &expiry, MemoryLayout<UInt64>.size) <= 0 {
        return .holderGone
      }
    }
  }
}
