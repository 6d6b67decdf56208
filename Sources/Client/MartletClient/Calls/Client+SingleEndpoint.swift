package import MartletProto
import MartletRPC
package import MartletTLS
import NIOCore

/// The certificate with which a client authenticates.
package struct ClientCertificate: Sendable {
  /// Empty when the certificate is part of the configuration.
  package let file: String
  package let record: Martletpb.CertificateRecord

  package init(file: String, record: Martletpb.CertificateRecord) {
    self.file = file
    self.record = record
  }

  package init(file: String, _ summary: CertificateSummary) {
    self.file = file
    record = Martletpb.CertificateRecord(
      serial: summary.serial,
      user: summary.commonName,
      issued: Int64(summary.issued),
      expires: Int64(summary.notAfter)
    )
  }

  /// The certificate as one that is in use at `now`, in seconds since 1970.
  package func notice(at now: Int64) -> Martletpb.CertificateNotice {
    Martletpb.CertificateNotice(certificate: record, lastUsed: now)
  }
}

// For tools that examine each endpoint by itself.
extension Client {
  package var hasPassword: Bool { caller.configuration.credentials != nil }

  /// Nil when there is none.
  package var ownCertificate: ClientCertificate? {
    caller.endpoints.tlsSource?.current.certificates.presented.first.map {
      ClientCertificate(file: caller.configuration.tls?.certificateFile ?? "", $0)
    }
  }

  /// A client with the same settings for one endpoint. It has its own connection, and authenticates at that endpoint.
  package func dedicated(to endpoint: String, logsIn: Bool = true) throws(ClientError) -> Client {
    var configuration = caller.configuration
    configuration.endpoints = [endpoint]
    if !logsIn { configuration.credentials = nil }
    configuration.memberSyncInterval = nil
    return try Client(configuration)
  }

  /// Makes one attempt to connect. A call would instead retry until its deadline.
  package func connect(to name: String, within timeout: Duration) async throws(ClientError) {
    let endpoint = try caller.endpoints.named(name)
    do throws(RPCError) {
      try await endpoint.client.connect(within: TimeAmount(timeout))
    } catch {
      throw ClientError(error, .read, endpoint: endpoint)
    }
  }
}

extension ClientError {
  /// Whether a member rejected the call because it is starting or under repair.
  package var isNotReady: Bool { code == .unavailable && kind == .notExecuted }

  /// Whether a cluster without a quorum may cause this error.
  package var mayBeLackOfQuorum: Bool {
    switch code {
    case .deadlineExceeded, .noLeader, .leaderChanged, .timeout, .timeoutAfterLeaderFailure,
      .timeoutAfterConnectionLoss, .timeoutWaitingForApply, .unavailable:
      true
    default: false
    }
  }
}
