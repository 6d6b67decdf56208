import Logging
import MartletArchiver
import MartletBase
import MartletConfiguration
import MartletCrypto
package import MartletEnrollment
import MartletEventLoops
import MartletEvents
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletRPC
import MartletRPCServer
import MartletRepair
import MartletReplica
import MartletServices
import MartletStandby
package import MartletStartup
import MartletTelemetry
import MartletThreads
import NIOCore
import NIOPosix

/// One run of a member, from the time it serves clients until it stops.
struct ServingMember: Sendable {
  let runtime: MemberRuntime
  let server: RPCServer
  let group: MultiThreadedEventLoopGroup
  let bound: ClientListeners.Bound

  func stop() async {
    await runtime.shutDown(server)
    await runtime.release(group)
  }
}

/// Starts a member, and repairs it first if necessary.
struct MemberLauncher: Sendable {
  var configuration: ResolvedConfiguration
  let logger: Logger
  let levelControl: LogLevelControl?
  let whenOpen: EmbeddedMember.OpenHandler

  /// Returns once the member serves clients. `diagnosis` is the damage that has ended its previous run in this process.
  func launch(after diagnosis: Diagnosis?) async throws -> ServingMember {
    var planned = self
    planned.configuration.planMemory()
    return try await planned.run(after: diagnosis)
  }

  private func run(after diagnosis: Diagnosis?) async throws -> ServingMember {
    var diagnosis = diagnosis
    while true {
      let group = try EventLoops.acquire(threadCount: configuration.source.memory.eventLoopCount)
      let runtime: MemberRuntime
      do {
        runtime = try await makeRuntime(after: diagnosis)
      } catch {
        EventLoops.release(group)
        throw error
      }
      whenOpen(runtime.local, runtime.context.registrar)
      do {
        let (server, bound) = try await runtime.serve(
          on: group,
          configuration,
          levelControl: levelControl
        )
        let quota: Int? = runtime.member.quota.bytesMax
        logger.log(
          .serves,
          StartupLogLine.fields(configuration, runtime.local, quotaBytes: quota, bound: bound)
        )
        logger.log(.serviceStatus, ["service": "", "status": "SERVING"])
        return ServingMember(runtime: runtime, server: server, group: group, bound: bound)
      } catch {
        await Task { await runtime.close() }.value
        await runtime.release(group)
        diagnosis = runtime.member.diagnosis
        guard diagnosis != nil else { throw error }
      }
    }
  }

  private func makeRuntime(after diagnosis: Diagnosis?) async throws -> MemberRuntime {
    let tokens = try TokenProvider(configuration.source)
    let start = try MemberStart(
      configuration,
      after: diagnosis,
      checking: [configuration.checkBackupFiles],
      logger: logger
    )
    return try await start.run { try MemberRuntime(start, directory: $0, plan: $1, tokens: tokens) }
  }

  /// A launcher that binds the same ports again where the configuration leaves them to the system.
  func binding(_ bound: ClientListeners.Bound) -> MemberLauncher {
    var copy = self
    Self.pin(&copy.configuration.clientListeners, to: bound.client)
    Self.pin(&copy.configuration.clientHTTPListeners, to: bound.http)
    Self.pin(&copy.configuration.metricsListeners, to: bound.metrics)
    Self.pin(&copy.configuration.peerListeners, to: bound.peers)
    return copy
  }

  /// `addresses` has one element for each socket; URLs with the same address share a socket.
  private static func pin(_ urls: inout [ServerURL], to addresses: [String]) {
    let owners = urls.indices.filter { index in
      !urls[..<index].contains { $0.sharesAddress(with: urls[index]) }
    }
    for (index, address) in zip(owners, addresses) {
      let url = urls[index]
      guard !url.isUnixSocket, url.port == 0, let text = address.split(separator: ":").last,
        let port = Int(text)
      else { continue }
      let pinned = "\(url.scheme.rawValue)://\(RPCAddress.host(url.host, port: port))"
      urls[index] = (try? ServerURL(pinned)) ?? url
    }
  }
}

extension ResolvedConfiguration {
  fileprivate func checkBackupFiles() throws { _ = try BackupTarget(self, using: source) }
}

extension StartCheck {
  /// Checks a start with this command line and environment.
  package init(arguments: [String], environment: [String: String]) {
    do {
      self = try StartCheck(
        LoadedConfiguration(
          checking: arguments,
          environment: environment,
          adapt: MachineCheck.adapt
        )
      )
    } catch {
      self = StartCheck(failing: error)
    }
  }

  /// Checks `martlet init` or `martlet join`, without using the token.
  package init(settingUp command: SetupCommand) {
    do {
      let preview: MemberSetup.Preview = try MemberSetup(command).preview()
      var check = try StartCheck(preview.configuration)
      check.noteSetup(preview.failures, joins: preview.joins)
      self = check
    } catch {
      self = StartCheck(failing: error)
    }
  }

  private init(_ loaded: LoadedConfiguration) throws(ConfigurationError) {
    let resolved: ResolvedConfiguration = try loaded.configuration.resolve()
    self.init(
      resolved,
      loaded.notices,
      [{ _ = try TokenProvider(resolved.source) }, resolved.checkBackupFiles]
    )
  }
}
