package import MartletProto
import MartletRPC

#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

extension ClusterCredentials {
  /// A peer authority and a client authority that were created together.
  public struct Generation: Hashable, Sendable {
    /// Counts from 1.
    public var number: UInt64
    /// The common name of the client authority.
    public var name: String
    /// The certificate of the client authority, in PEM.
    public var clientCertificate: String
    /// The certificate of the peer authority, in PEM.
    public var peerCertificate: String
    /// The rotation that has created it; nil for the first generation.
    public var created: Action?

    init(_ wire: Martletpb.AuthorityGeneration) {
      number = wire.number
      name = wire.name
      clientCertificate = wire.clientCertificate
      peerCertificate = wire.peerCertificate
      created = wire.created == 0 ? nil : Action(wire.created, wire.creator)
    }
  }

  /// A valid certificate that needs a successor, and its use.
  public struct CertificateUse: Hashable, Sendable {
    public var certificate: Certificate
    /// Whether a client has an open connection with it.
    public var isConnected: Bool
    /// Its latest use since the members started; nil if there was none.
    public var lastUsed: Date?
    package let state: ClientCertificateState

    init?(_ wire: Martletpb.CertificateNotice) {
      state = ClientCertificateState(wire, now: Int64(Date.now.timeIntervalSince1970))
      guard let record = wire.certificate else { return nil }
      certificate = Certificate(record)
      isConnected = wire.isConnected
      lastUsed = wire.lastUsed == 0 ? nil : Date(seconds: wire.lastUsed)
    }
  }

  /// The state of the certificate authorities.
  public struct AuthorityStatus: Hashable, Sendable {
    public var header: ResponseHeader
    /// The trusted generations, the oldest first. There are several until a rotation is complete.
    public var generations: [Generation]
    /// The number of the generation that signs new client certificates.
    public var activeGeneration: UInt64
    /// Whether the rotation in progress responds to a theft.
    public var isUrgent: Bool
    /// The public part of the recovery key; nil if there is none.
    public var recoveryPublicKey: [UInt8]?
    /// When and by whom the recovery key was set; nil if there is none.
    public var recoveryKeySet: Action?
    /// The members that have not stored the current state.
    public var awaitedMembers: [MemberID]
    /// The members that have missed a rotation, and can no longer connect to the others.
    public var excludedMembers: [MemberID]
    /// The certificates of earlier generations that are in use or have no successor.
    public var outdatedCertificates: [CertificateUse]
    /// The certificates that expire within 30 days and are in use or have no successor, and the expired ones that clients
    /// still present.
    public var expiringCertificates: [CertificateUse]

    /// The certificates of all trusted client authorities, in PEM: the content of `ca.pem`.
    public var authorities: String { generations.reversed().map(\.clientCertificate).joined() }
  }

  /// The trusted authorities, the progress of a rotation, and the certificates that need a successor.
  public func authorityStatus() async throws(ClientError) -> AuthorityStatus {
    let response = try await scope.call("Credentials/AuthorityStatus", .read) {
      attempt async throws(RPCError) in
      try await CredentialsClient(attempt.client)
        .authorityStatus(Martletpb.AuthorityStatusRequest(), options: attempt.options)
    }
    guard let report = response.report, let state = report.state else {
      throw ClientError.malformed("the response contains no authorities").with(.notDone)
    }
    return AuthorityStatus(
      header: ResponseHeader(response.header),
      generations: state.generations.map { Generation($0) },
      activeGeneration: state.active,
      isUrgent: state.isUrgent,
      recoveryPublicKey: state.recoveryKey?.publicKey,
      recoveryKeySet: state.recoveryKey.map { Action($0.time, $0.actor) },
      awaitedMembers: report.awaitedIDs.map { MemberID(rawValue: $0) },
      excludedMembers: report.excludedIDs.map { MemberID(rawValue: $0) },
      outdatedCertificates: report.outdated.compactMap { CertificateUse($0) },
      expiringCertificates: report.expiring.compactMap { CertificateUse($0) }
    )
  }
}
