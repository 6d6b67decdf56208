import MartletBase
import MartletConfiguration
import MartletLease
import MartletMember
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletTelemetry

/// Decides which requests of an event loop get a line in the audit log. Confined to that loop.
final class AuditInterceptor: AdmittingInterceptor {
  private let log: AuditLog
  private let leases: LeaseRegistry
  private let auth: PublishedAuth
  private let prefixes: AuditedPrefixes
  @exclusivity(unchecked) private var formatter = AuditLineFormatter()

  /// The keys of larger leases are only counted, because listing them would hold up the event loop.
  private static let leaseKeysMax = 1000
  /// Locks and elections report these errors without their codes, and some have the code `InvalidArgument`.
  private static let denials: Set<StatusKind?> = [
    .permissionDenied, .invalidAuthToken, .userNameEmpty, .authenticationFailed,
  ]

  init(_ log: AuditLog, leases: LeaseRegistry, auth: PublishedAuth) {
    self.auth = auth
    self.log = log
    self.leases = leases
    prefixes = AuditedPrefixes(log.settings.readPrefixes)
  }

  var needsResponses: Bool { true }

  /// An administrator can always log in and change the log's settings.
  func admit(_ request: ClientRequest) -> RPCStatus? {
    if log.isOverloaded, request.kind != .administrative, request.kind != .login, isAudited(request)
    {
      return RPCStatus(.resourceExhausted, .tooManyRequests)
    }
    noteLeaseKeys(request)
    return nil
  }

  /// Notes the keys that the revocation of a lease is about to delete.
  private func noteLeaseKeys(_ request: ClientRequest) {
    guard request.kind == .delete, request.rangeCount == 0, request.attributeCount == 1,
      case .id(let id) = request.attribute(at: 0).value
    else { return }
    let lease = LeaseID(Int64(bitPattern: id))
    guard let count = leases.times(of: lease, now: 0)?.keyCount else { return }
    request.addAttribute("lease_keys", .number(Int64(count)))
    guard count <= Self.leaseKeysMax else { return }
    _ = leases.allKeysSatisfy(of: lease) { key in
      request.addRange(key, UnsafeRawBufferPointer(start: nil, count: 0), .delete)
      return true
    }
  }

  /// A client can keep a stream open for as long as it likes.
  func streamStarted(_ request: ClientRequest) {
    if isAudited(request) { write(request) }
  }

  func ended(_ request: ClientRequest) {
    if request.isStreaming, request.code == .ok || request.code == .canceled { return }
    guard request.code != .ok else {
      if isAudited(request) { write(request) }
      return
    }
    if request.isRejected || StatusKind(message: request.errorMessage)?.isOverLimit == true {
      writeThrottled(request, .limited, isDenied: true)
    } else if Self.isDenial(request) {
      writeThrottled(request, .denied, isDenied: true)
    } else if isAudited(request) {
      // A client without permissions can cause these failures at will.
      if !request.wasOffered || (request.user.isEmpty && request.api != .v2 && auth.stamp.isEnabled)
      {
        writeThrottled(request, .denied, isDenied: false)
      } else {
        write(request)
      }
    }
  }

  private func isAudited(_ request: ClientRequest) -> Bool {
    switch request.kind {
    case .write, .delete, .administrative, .login: true
    case .read, .watch: prefixes.cover(request)
    // The refresh of a v2 key creates a revision.
    case .renewal: request.api == .v2
    }
  }

  private static func isDenial(_ request: ClientRequest) -> Bool {
    request.code == .permissionDenied || request.code == .unauthenticated
      || denials.contains(StatusKind(message: request.errorMessage))
  }

  private func write(_ request: ClientRequest) {
    let time: Int64 = SystemTime.wallNanoseconds
    guard !log.offer(formatter.format(request, time: time)) else { return }
    log.append(formatter.format(request, time: time, isAbridged: true))
  }

  private func writeThrottled(
    _ request: ClientRequest,
    _ throttle: AuditLog.Throttle,
    isDenied: Bool
  ) {
    guard log.admit(throttle, now: request.time) else { return }
    log.append(
      formatter.format(
        request,
        time: SystemTime.wallNanoseconds,
        isDenied: isDenied,
        isAbridged: true
      )
    )
  }
}
