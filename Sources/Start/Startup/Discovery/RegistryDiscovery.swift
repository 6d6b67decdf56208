import Logging
import MartletBase
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletTLS

/// Finds the other founders by etcd's v3 discovery. Each member registers itself under
/// `/_etcd/registry/<token>/members/<member ID>` with the value `name=peerURL,name=peerURL`, and
/// waits until there are as many members as `/_etcd/registry/<token>/_config/size` says. The
/// members that registered first, by create revision, found the cluster; any others fail because
/// the cluster is full.
struct RegistryDiscovery {
  let plan: DiscoveryPlan
  let memberID: MemberID
  /// `name=peerURL,name=peerURL` of this member.
  let own: String
  let logger: Logger

  /// How often the service is asked for members that are still missing.
  private static let pollInterval = Duration.milliseconds(500)
  /// The wait after a call that failed; it doubles up to the maximum.
  private static let retryDelayMin = Duration.milliseconds(500)
  private static let retryDelayMax = Duration.seconds(16)
  /// The most registrations that are read. Members beyond them are too late in any case.
  private static let registrationsMax = 1024

  /// One registration.
  struct Registration: Hashable {
    let key: String
    let value: String
  }

  private var prefix: String { "/_etcd/registry/\(plan.settings.token)" }
  private var membersPrefix: String { "\(prefix)/members/" }
  private var ownKey: String { membersPrefix + String(memberID.rawValue, radix: 16) }

  /// The founders, in the syntax of `--initial-cluster`. Waits for the other members without limit,
  /// until the task is cancelled. Throws `StartError`, or what is wrong with the TLS files.
  func initialCluster() async throws -> String {
    var client = try RegistryClient(plan)
    do {
      let text = try await join(&client)
      await client.close()
      return text
    } catch {
      await client.close()
      throw error
    }
  }

  private func join(_ client: inout RegistryClient) async throws -> String {
    // Checked before registering, so that a member that is too late leaves no registration behind.
    _ = try await members(&client, size: try await size(&client))
    try await retrying("register", &client) { client throws(RPCError) in
      try await client.put(
        Etcdserverpb.PutRequest(key: Array(ownKey.utf8), value: Array(own.utf8))
      )
    }
    logger.info("registered at the discovery service", metadata: ["key": .string(ownKey)])
    let size = try await size(&client)
    var seen: Set<Registration> = []
    while true {
      let found = try await members(&client, size: size)
      for member in found where seen.insert(member).inserted {
        logger.notice(
          "discovered a member",
          metadata: ["key": .string(member.key), "member": .string(member.value)]
        )
      }
      if found.count >= size {
        return try Self.initialCluster(of: Array(found.prefix(size)), own: own)
      }
      try await Task.sleep(for: Self.pollInterval)
    }
  }

  /// The number of founders that the discovery service has been configured with.
  private func size(_ client: inout RegistryClient) async throws -> Int {
    let key = "\(prefix)/_config/size"
    let answer = try await retrying("get the cluster size", &client) { client throws(RPCError) in
      try await client.range(Etcdserverpb.RangeRequest(key: Array(key.utf8)))
    }
    guard let pair = answer.kvs.first else {
      throw StartError.failed("discovery: size key not found: there is no \(key)")
    }
    let text = String(decoding: pair.value.prefix(32), as: UTF8.self)
    guard let size = Int(text), size > 0, size <= InitialCluster.memberCountMax else {
      throw StartError.failed(
        "discovery: size key is bad: \(key) has \(text.debugDescription), and not a number from 1 to "
          + "\(InitialCluster.memberCountMax)"
      )
    }
    return size
  }

  /// The registrations, the oldest first. Throws when this member cannot be among the first `size`.
  private func members(_ client: inout RegistryClient, size: Int) async throws -> [Registration] {
    var request = Etcdserverpb.RangeRequest(
      key: Array(membersPrefix.utf8),
      // The prefix with its final slash replaced by the next byte, which ends the range of the
      // prefix.
      rangeEnd: Array(membersPrefix.utf8.dropLast()) + [UInt8(ascii: "/") + 1]
    )
    request.sortTarget = .create
    request.sortOrder = .ascend
    request.limit = Int64(Self.registrationsMax)
    let answer = try await retrying("list the members", &client) { client throws(RPCError) in
      try await client.range(request)
    }
    let found = Self.registrations(answer.kvs, logger)
    let isIn = found.prefix(size).contains { $0.key == ownKey }
    guard isIn || found.count < size else {
      throw StartError.failed(
        "discovery: cluster is full: \(size) other members have registered with the token "
          + plan.settings.token.debugDescription
      )
    }
    return found
  }

  static func registrations(_ pairs: [Mvccpb.KeyValue], _ logger: Logger) -> [Registration] {
    pairs.compactMap { pair in
      let value = String(decoding: pair.value, as: UTF8.self).trimmingASCIISpace()
      let key = String(decoding: pair.key, as: UTF8.self)
      guard value.contains("=") else {
        logger.warning(
          "invalid peer info returned from discovery service",
          metadata: ["key": .string(key), "value": .string(String(value.prefix(200)))]
        )
        return nil
      }
      return Registration(key: key, value: value)
    }
  }

  /// Joins the registrations in the syntax of `--initial-cluster`. Throws when two have the same
  /// name or URL.
  static func initialCluster(of members: [Registration], own: String) throws(StartError) -> String {
    let text = members.map(\.value).joined(separator: ",")
    do {
      let cluster = try InitialCluster(text)
      guard cluster.entries.count == members.count else {
        throw StartError.failed(
          "discovery: two members have registered with the same name: \(text.prefix(Self.shownMax))"
        )
      }
    } catch let error as InitialClusterError {
      throw .failed("discovery: invalid peer URL: \(error): \(text.prefix(Self.shownMax))")
    } catch {
      throw .failed("\(error)")
    }
    return text
  }

  /// The most characters of other members' registrations that an error message shows.
  private static let shownMax = 2000

  /// Repeats a call until it succeeds. Throws when the service refuses it in a way that trying
  /// again cannot change.
  private func retrying<Response>(
    _ what: String,
    _ client: inout RegistryClient,
    _ body: (inout RegistryClient) async throws(RPCError) -> Response
  ) async throws -> Response {
    var backoff = Backoff(min: Self.retryDelayMin, max: Self.retryDelayMax)
    while true {
      do throws(RPCError) {
        return try await body(&client)
      } catch {
        guard !RegistryClient.isFinal(error) else {
          throw StartError.failed("discovery: cannot \(what): \(error.status.message)")
        }
        logger.warning(
          "the discovery service does not respond; retrying",
          metadata: [
            "step": .string(what), "cause": "\(error)",
            "endpoints": .string(plan.settings.endpoints.joined(separator: ",")),
          ]
        )
      }
      try await Task.sleep(for: backoff.next())
    }
  }
}
