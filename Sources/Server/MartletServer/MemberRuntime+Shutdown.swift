import Logging
import MartletArchiver
import MartletBase
import MartletEventLoops
import MartletMember
import MartletMemberFiles
import MartletPeer
import MartletProto
import MartletRPCServer
import MartletRaft
import MartletReplica
import MartletServices
import MartletStorage
import MartletTelemetry
import MartletThreads
import NIOCore
import NIOPosix
import Synchronization

extension MemberRuntime {
  /// How long a stopping leader waits until its lease checkpoint is applied.
  private static let checkpointTimeout = Duration.seconds(2)
  /// How long a damaged member waits for its last responses to leave.
  private static let damagedDrainTimeout = TimeAmount.milliseconds(50)

  /// Stops a member that serves: hands its duties to the others, lets the calls in flight finish, and closes it.
  func shutDown(_ server: RPCServer) async {
    local.willStop()
    health.follow(local.readiness)
    jobs.cancel()
    if local.status.integrity.damage != nil { return await stopForRepair(server) }
    if let archiver { try? await BlockingWork.run(name: "martlet-stop", archiver.prepareHandover) }
    await checkpointLeases()
    await local.handOverLeadership()
    // Waiting calls for locks and elections remove their keys, for which they need the services.
    await waiting.stop()
    // Watch streams do not end by themselves.
    loops.endWatches()
    await server.drain(timeout: .seconds(EmbeddedMember.drainSeconds))
    if let archiver { try? await BlockingWork.run(name: "martlet-stop", archiver.finish) }
    await flush()
    await close()
  }

  /// Stops a damaged member at once. Nothing is flushed, and clients retry their calls at other members.
  private func stopForRepair(_ server: RPCServer) async {
    loops.endWatches()
    await local.handOverLeadership()
    // A scrub may be what found the damage, and its client needs the response.
    while member.scrubber.hasRequests, await Task.pause(for: .milliseconds(1)) {}
    await server.drain(timeout: Self.damagedDrainTimeout)
    await waiting.stop()
    await close()
  }

  /// Ends the connections to peers, the background jobs and the threads, and then closes the files.
  func close() async {
    settings.backup.stop()
    // Jobs may wait for calls to peers, which end when the connections close.
    await member.stopPeers()
    await jobs.stop()
    requestHandler.install(nil)
    // On a hung disk this blocks, and the deadline of the stop needs the threads of Swift's tasks.
    await BlockingWork.runToEnd(name: "martlet-stop") { [self] in
      context.passwords.stop()
      context.readers.stop()
      member.stop()
    }
    loops.removeAll()
    await context.audit?.stop()
  }

  /// Releases the event loops of a closed member and lets its memory be freed, which every repair would leak otherwise.
  func release(_ group: MultiThreadedEventLoopGroup) async {
    await loops.removeServices()
    clientPort.withLock { $0.take() }?.stopServing()
    EventLoops.release(group)
  }

  /// If this member is the leader, writes the remaining TTL of each lease to the log, so that the next leader, or
  /// this member after a restart, does not give the leases their full TTL again.
  private func checkpointLeases() async {
    guard let index = await local.replica.call(.checkpointAllLeases()) ?? nil else { return }
    _ = await local.status.wait(atMost: Self.checkpointTimeout) { [status = local.status] in
      status.current.applied >= index || status.current.role != .leader
    }
  }

  /// Flushes the store for the last time, so that a restart need not replay the log.
  private func flush() async {
    let result = await local.replica.ask(ifStopped: .failure(.stopped)) { .finish($0) }
    guard case .failure(let error) = result else { return }
    local.logger.warning(
      "final flush failed; the log will be replayed at the next start",
      metadata: ["cause": "\(error)"]
    )
  }
}
