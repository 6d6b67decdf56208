import Glibc
import MartletBase
import MartletThreads
import Synchronization

/// Holds the temporary credentials of a role. Their use starts a renewal when one is due, on another thread.
final class RoleSession: Sendable {
  private static let pollMicroseconds: UInt32 = 10_000

  private let client: RoleClient
  private let renewal = Mutex(CredentialRenewal())

  init(_ client: RoleClient) { self.client = client }

  var renewalFailure: String? { renewal.withLock { $0.failure?.description } }

  /// Calls `request`. If S3 denies it, the error names the role, and stale credentials are discarded.
  func use<Value>(
    isCancelled: () -> Bool,
    in request: (S3Credentials) throws -> Value
  ) throws -> Value {
    let sent = try credentials(isCancelled: isCancelled)
    do {
      return try request(sent)
    } catch var failure as S3Failure where failure.kind == .denied {
      if failure.demandsNewCredentials {
        renewal.withLock { $0.rejected(sent) }
        failure.description = "the credentials are expired or invalid (\(failure.code ?? ""))"
      }
      failure.description += ", with \(client.provider.name)"
      throw failure
    }
  }

  /// Blocks only while there are no valid credentials.
  private func credentials(isCancelled: () -> Bool) throws(S3Failure) -> S3Credentials {
    while true {
      let (action, startsRequest) = renewal.withLock { $0.next(at: .now) }
      if startsRequest { startRenewal() }
      switch action {
      case .use(let credentials): return credentials
      case .fail(let failure): throw failure
      case .wait:
        guard !isCancelled() else { throw S3Failure(kind: .cancelled, description: "cancelled") }
        usleep(Self.pollMicroseconds)
      }
    }
  }

  private func startRenewal() {
    do throws(ThreadError) {
      try WorkerThread(name: "s3-credentials") { self.renew() }.detach()
    } catch {
      let failure = S3Failure(description: "\(error)", isTransient: true)
      renewal.withLock { $0.failed(failure, at: .now) }
    }
  }

  private func renew() {
    do {
      let grant = try client.fetch()
      let lifetime = Duration.milliseconds(grant.expiry.milliseconds - Timestamp.now.milliseconds)
      renewal.withLock { $0.received(grant.credentials, validFor: lifetime, at: .now) }
    } catch {
      var failure = error
      failure.description =
        "cannot get the credentials of \(client.provider.name) from \(client.route): \(error)"
      renewal.withLock { $0.failed(failure, at: .now) }
    }
  }
}
