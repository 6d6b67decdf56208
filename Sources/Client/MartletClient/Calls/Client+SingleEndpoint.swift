import MartletRPC
import MartletTLS
import NIOCore

/// The certificate with which a client authenticates.
package struct ClientCertificate: Sendable {
  /// Empty when the certificate is part of the configuration.
  package var file: String
  package var commonName: String
  /// In seconds since 1970.
  package var expires: Int64
  package var serial: String

  package init(file: String, commonName: String, expires: Int64, serial: String = "") {
    self.serial = serial
    self.file = file
    self.commonName = commonName
    self.expires = expires
  }
}

// For tools that examine each endpoint by itself.
extension Client {
  package var hasPassword: Bool { caller.configuration.credentials != nil }

  /// May read a file. Nil when there is none, or it is invalid.
  package var ownCertificate: ClientCertificate? {
    guard let tls = caller.configuration.tls else { return nil }
    let file = tls.certificateFile ?? ""
    let stored = file.isEmpty ? nil : try? CertificateSummary(certificateFile: file)
    return (tls.identity?.summary ?? stored).map {
      ClientCertificate(
        file: file,
        commonName: $0.commonName,
        expires: Int64($0.notAfter),
        serial: $0.serial
      )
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
