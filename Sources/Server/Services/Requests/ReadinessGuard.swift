import MartletBase
import MartletMember
import MartletMembership
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads
import NIOCore

/// Refuses the calls of one event loop that cannot be served because there is no leader, or because this member lags, or is a learner,
/// a standby or damaged. Confined to its event loop.
///
/// A call with `hasleader: true` in its metadata fails at once while there is no leader, and running streams with it end when the
/// member is `Readiness.leaderless`. A follower of etcd notices a crashed leader only after an election timeout, and clients end
/// their watches at this error, so new streams are admitted for that long.
final class ReadinessGuard {
  private let calls: RPCServerLoop
  private let status: PublishedStatus
  private let electionTimeoutNanoseconds: UInt64
  /// Streams with `hasleader: true`. Those that have ended are removed from time to time.
  private var streams: [CallID] = []
  private var streamsMax = ReadinessGuard.streamsMin
  /// The last applied entry that a review has seen, and when one saw it first or found the member not lagging.
  private var advance: (applied: LogIndex, time: MonotonicTime) = (.zero, .now)
  /// When a review last found the member not lagging.
  private var keptUp: MonotonicTime = .now

  /// The properties of a method that decide whether it can be served.
  struct Rule {
    let isStream: Bool
    let isForLearner: Bool
    let isLogin: Bool
    /// False for health checks and reflection.
    let needsData: Bool
    /// Nil if a standby serves the method.
    let standbyRefusal: RPCStatus?

    init(_ method: MethodInfo) {
      isStream = method.requestStreaming || method.responseStreaming
      isForLearner = Self.isForLearner(method.path)
      isLogin = method.path == Self.loginPath
      needsData = !method.path.hasPrefix("/grpc.")
      standbyRefusal = StandbyRules.refusal(ofMethod: method.path)
    }

    private static let loginPath = "/etcdserverpb.Auth/Authenticate"

    /// Whether a learner serves the method. The KV service then refuses ranges that are not serializable.
    private static func isForLearner(_ path: String) -> Bool {
      switch path {
      case "/etcdserverpb.KV/Range", "/etcdserverpb.Maintenance/Status",
        "/etcdserverpb.Maintenance/Snapshot", "/martletpb.Integrity/Scrub",
        "/martletpb.Members/List", "/martletpb.Reports/ClusterReport",
        "/martletpb.History/RevisionAt", "/martletpb.History/DescribeChanges",
        "/martletpb.Load/Top", "/martletpb.Load/Slow", "/martletpb.Permissions/Changes",
        loginPath:
        true
      default:
        path.hasPrefix("/grpc.")
      }
    }
  }

  private static let streamsMin = 64
  /// A lagging member that applies nothing for this long counts as failed.
  private static let standstillMax: Duration = .seconds(60)
  /// A member renews leases for this long after it has begun to lag.
  private static let renewalGrace: Duration = .seconds(20)

  init(_ calls: RPCServerLoop, _ status: PublishedStatus, electionTimeoutNanoseconds: UInt64) {
    self.electionTimeoutNanoseconds = electionTimeoutNanoseconds
    self.calls = calls
    self.status = status
  }

  /// Why a call may not begin; nil when it may.
  func refusal(_ rule: Rule, _ call: ServerCall) -> RPCStatus? {
    if status.integrity.isUntrusted && rule.needsData { return .notExecuted }
    // Clients ask for a leader in order not to watch a member that is cut off. A standby has none, but receives changes.
    if case .standby = status.role { return rule.standbyRefusal }
    if rule.isStream && wantsLeader(call) { note(call.id) }
    guard status.restrictsCalls else { return nil }
    if status.isLearner && !rule.isForLearner { return call.learnerRefusal }
    // A login needs a leader. This refusal sends the client to another member.
    if status.isLearner, rule.isLogin, !status.hasLeader { return call.learnerRefusal }
    guard wantsLeader(call) else { return nil }
    // Clients and proxies leave a member whose health check finds no leader. Renewals continue, and watches have their own refusal.
    if status.progress.isLagging, !rule.isStream {
      return rule.needsData ? .notExecuted : RPCStatus(.noLeader)
    }
    guard !status.hasLeader else { return nil }
    let leaderless: UInt64 = MonotonicTime.now.nanoseconds(since: status.leaderlessSince)
    return rule.isStream && leaderless < electionTimeoutNanoseconds ? nil : RPCStatus(.noLeader)
  }

  func noteProgress() {
    let applied: LogIndex = status.current.applied
    if applied != advance.applied || !status.progress.isLagging { advance = (applied, .now) }
    if !status.progress.isLagging { keptUp = .now }
  }

  /// Whether renewals must go to another member. A client that knows only this one can neither use nor release its locks, so its
  /// leases must not keep them for ever.
  var rejectsRenewals: Bool { status.progress.isLagging && keptUp.age >= Self.renewalGrace }

  /// Whether a watch call must go to another member, because this one lags.
  ///
  /// Many clients of the JSON API know one endpoint, and overlook an error in a stream. Unless they require a leader, they keep
  /// their watches for as long as the member may catch up by itself, as with etcd.
  func rejectsWatch(_ call: ServerCall) -> Bool {
    guard status.progress.isLagging else { return false }
    guard call.header(named: "martlet-gateway") != nil, !wantsLeader(call) else { return true }
    return status.current.logState.hasFailed || advance.time.age >= Self.standstillMax
  }

  private func wantsLeader(_ call: ServerCall) -> Bool {
    call.withHeader(named: "hasleader") { value in
      value.map { $0.elementsEqual("true".utf8) } ?? false
    }
  }

  private func note(_ id: CallID) {
    calls.eventLoop.assertInEventLoop()
    streams.append(id)
    guard streams.count >= streamsMax else { return }
    streams.removeAll { calls.call($0) == nil }
    streamsMax = max(Self.streamsMin, streams.count * 2)
  }

  /// Ends the streams that require a leader.
  func endStreams() {
    calls.eventLoop.assertInEventLoop()
    let ending = streams
    streams = []
    for id in ending { calls.abort(id, RPCStatus(.noLeader)) }
  }
}

extension ServerCall {
  /// Ends a call that a lagging member has not executed, so that its client turns to another member.
  func sendElsewhere() {
    askClientToReconnect()
    finish(.notExecuted)
  }

  /// The status of a call that a learner does not serve. Clients of etcd up to 3.5 turn to another member
  /// only when the code is UNAVAILABLE.
  var learnerRefusal: RPCStatus {
    let status = RPCStatus(RequestError.learnerUnsupported)
    let version = ClusterVersion(clientVersion).map { ($0.major, $0.minor) } ?? (0, 0)
    return version >= (3, 6) ? status : .unavailable(status.message)
  }
}
