import MartletBase
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads

/// Enforces the limits of users and roles on one event loop, except for that of leases, which the replica enforces. Confined to
/// that loop.
///
/// The size of a response is not known in advance. So a user may read while the bytes read so far are within the limit, and
/// then has to wait until that is so again. Writes follow the same rule, so that no request is too large to ever pass.
final class LimitInterceptor: AdmittingInterceptor {
  private typealias Rule = LimitedUsers.Rule

  /// Beyond this number, rejections are sent at once.
  private static let delayedMax: Int = 4096
  /// Visiting a key takes the member about as long as sending this many bytes.
  private static let scannedKeyBytes: Int = 16

  private let limiter: Limiter
  private let users: LimitedUsers
  private var delayedCount: Int = 0
  /// Watches that are admitted and counted, but not open yet. Counting them later would let two loops admit the last one.
  private var reservations: [(request: ObjectIdentifier, user: UserKey)] = []
  /// The bytes of long responses in progress that were charged before their requests end.
  private var charged: [ObjectIdentifier: Int] = [:]

  init(_ limiter: Limiter, _ shared: MemberContext) {
    self.limiter = limiter
    users = LimitedUsers(limiter, shared.store.limits, shared.auth)
  }

  /// Lets a change of the limits reach the watches of a loop that gets no requests. Call it regularly.
  func refresh() { users.refresh() }

  // MARK: Requests

  func admit(_ request: ClientRequest) -> RPCStatus? {
    guard let user = users.find(request.user) else { return nil }
    request.isLimited = true
    if !request.isExemptFromLimits {
      for rule in user.rules {
        if let resource = exceededRate(of: rule, by: request) {
          return rejectLater(request, rule, resource)
        }
      }
    }
    if request.writes {
      for rule in user.rules { rule.account.bytesWritten.charge(request.bytesIn, at: request.time) }
    }
    return request.kind == .watch ? reserveWatch(request, user) : nil
  }

  /// Takes a token of one of the rates of requests, unless it returns a resource.
  private func exceededRate(of rule: Rule, by request: ClientRequest) -> LimitResource? {
    let account: LimitAccount = rule.account
    let now: UInt64 = request.time
    if account.bytesRead.isOverdrawn(at: now), request.readsData { return .readRate }
    if request.onlyDeletes, account.admitDelete(bytes: request.bytesIn, at: now) { return nil }
    if request.writes, account.bytesWritten.isOverdrawn(at: now) { return .writeRate }
    // A v2 watch is a poll, which its client repeats for every event.
    if request.kind == .watch, request.api != .v2, account.watchBurst.admit(at: now) { return nil }
    return account.requests.admit(at: now) ? nil : .rate
  }

  private func rejectLater(
    _ request: ClientRequest,
    _ rule: Rule,
    _ resource: LimitResource
  ) -> RPCStatus {
    if delayedCount < Self.delayedMax {
      var delay: UInt64 = rule.account.requests.rejectionDelay(at: request.time)
      // The member has to receive each repetition of a large write, and none can pass before the debt is repaid.
      if resource == .writeRate {
        let debt: UInt64 = rule.account.bytesWritten.debtNanoseconds(at: request.time)
        delay = max(delay, min(debt, RateLimit.delayMax))
      }
      request.rejectionDelayNanoseconds = delay
      if request.rejectionDelayNanoseconds > 0 { delayedCount += 1 }
    }
    return reject(rule, resource)
  }

  private func reject(_ rule: Rule, _ resource: LimitResource) -> RPCStatus {
    rule.account.noteRejection(by: resource)
    return Self.status(rule, resource)
  }

  private static func status(_ rule: Rule, _ resource: LimitResource) -> RPCStatus {
    let suffix: String = resource.isPerSecond ? StatusKind.rateExceeded.text : ""
    return RPCStatus(.limitExceeded, details: rule.limit.allowance(of: resource) + suffix)
  }

  func ended(_ request: ClientRequest) {
    guard request.isLimited else { return }
    if request.rejectionDelayNanoseconds > 0 { delayedCount -= 1 }
    let id = ObjectIdentifier(request)
    if let position = reservations.firstIndex(where: { $0.request == id }) {
      limiter.removeWatch(of: reservations.remove(at: position).user)
    }
    let paid: Int = charged.isEmpty ? 0 : charged.removeValue(forKey: id) ?? 0
    let mayBeOverLeases: Bool = request.code == .resourceExhausted && !request.isRejected
    guard users.limitsReads || mayBeOverLeases, let user = users.find(request.user) else { return }
    if mayBeOverLeases {
      let rule: Rule? = user.rules.first {
        Self.status($0, .leases).message == request.errorMessage
      }
      rule?.account.noteRejection(by: .leases)
    }
    // The events of a gRPC watch are charged as they are sent.
    guard request.readsData || request.api == .v2 else { return }
    for limit in user.readLimits { limit.charge(max(0, request.bytesOut - paid), at: request.time) }
  }

  // MARK: Long responses and watch events

  /// Rejects the long response to a read if it has not begun, and other responses have used up the limit since its request was
  /// admitted. Concurrent lists would otherwise all pass.
  func rejectResponse(on call: ServerCall) -> RPCStatus? {
    guard let (request, user) = limitedRead(call), charged[ObjectIdentifier(request)] == nil else {
      return nil
    }
    let now: UInt64 = MonotonicTime.now.nanoseconds
    let rule: Rule? = user.rules.first { $0.account.bytesRead.isOverdrawn(at: now) }
    return rule.map { reject($0, .readRate) }
  }

  /// Charges `bytes` of a long response before they are sent, or its `scannedKeys` if they weigh more.
  func chargeResponse(bytes: Int, scannedKeys: Int, on call: ServerCall) {
    guard let (request, user) = limitedRead(call) else { return }
    request.isLimited = true
    let amount: Int = max(bytes, scannedKeys * Self.scannedKeyBytes)
    charged[ObjectIdentifier(request), default: 0] += amount
    for limit in user.readLimits { limit.charge(amount, at: MonotonicTime.now.nanoseconds) }
  }

  private func limitedRead(_ call: ServerCall) -> (ClientRequest, LimitedUsers.User)? {
    guard users.limitsReads, let request = call.clientRequest, request.isOpen, request.readsData
    else { return nil }
    return users.find(request.user).map { (request, $0) }
  }

  /// Whether the events of a watch stream must wait, because its user has read too much. Clients would give up a cancelled watch.
  @inline(__always)
  func delaysEvents(on call: ServerCall) -> Bool {
    users.limitsReads
      && readLimits(of: call).contains { $0.isOverdrawn(at: MonotonicTime.now.nanoseconds) }
  }

  @inline(__always)
  func chargeEvents(bytes: Int, on call: ServerCall) {
    guard users.limitsReads else { return }
    for limit in readLimits(of: call) { limit.charge(bytes, at: MonotonicTime.now.nanoseconds) }
  }

  private func readLimits(of call: ServerCall) -> [RateLimit] {
    call.clientRequest.flatMap { users.find($0.user) }?.readLimits ?? []
  }

  // MARK: Open watches

  private func reserveWatch(_ request: ClientRequest, _ user: LimitedUsers.User) -> RPCStatus? {
    let rules: [Rule] = user.rules.filter { $0.limit.watches > 0 }
    guard !rules.isEmpty else { return nil }
    let key = UserKey(user.name)
    let groups = rules.map { (users: users.users(of: $0.limit), countMax: $0.limit.watches) }
    if let full = limiter.addWatch(of: key, within: groups) { return reject(rules[full], .watches) }
    reservations.append((ObjectIdentifier(request), key))
    return nil
  }

  func watchOpened(_ watch: ClientWatch) {
    guard !watch.user.isEmpty else { return }
    let key = UserKey(watch.user)
    if let position = reservations.firstIndex(where: { $0.user == key }) {
      reservations.remove(at: position)
    } else {
      limiter.addWatch(of: key)
    }
  }

  func watchClosed(_ watch: ClientWatch) {
    if !watch.user.isEmpty { limiter.removeWatch(of: UserKey(watch.user)) }
  }
}
