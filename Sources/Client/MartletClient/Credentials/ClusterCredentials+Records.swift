import MartletProto

#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

// What the cluster records about its credentials.
extension ClusterCredentials {
  /// The user or member that has issued or revoked a credential.
  public struct Principal: Hashable, Sendable {
    /// Nil for a member.
    public var user: String?
    /// The serial number of the certificate that the user connected with; nil if there was none.
    public var certificateSerial: String?
    /// The name of the member that has issued a certificate for its administrator's file.
    public var memberName: String?

    init?(_ wire: Martletpb.Actor?) {
      guard let wire else { return nil }
      user = wire.user.nonEmpty
      certificateSerial = wire.serial.nonEmpty
      memberName = wire.member.nonEmpty
    }
  }

  /// When and by whom something was done.
  public struct Action: Hashable, Sendable {
    public var time: Date
    /// Nil if it is unknown.
    public var principal: Principal?

    init(_ seconds: Int64, _ actor: Martletpb.Actor?) {
      time = Date(seconds: seconds)
      principal = Principal(actor)
    }
  }

  /// The record of a client certificate.
  public struct Certificate: Hashable, Sendable {
    /// The serial number, in lowercase hexadecimal.
    public var serial: String
    public var user: String
    /// The ``ClusterCredentials/Generation/number`` of its authority.
    public var generation: UInt64
    public var issued: Action
    public var expires: Date
    /// Nil unless it is revoked.
    public var revoked: Action?
    /// Whether it was recorded after its issue, for example because it comes from `martlet admin-config`.
    public var isDiscovered: Bool

    init(_ wire: Martletpb.CertificateRecord) {
      serial = wire.serial
      user = wire.user
      generation = wire.generation
      issued = Action(wire.issued, wire.issuer)
      expires = Date(seconds: wire.expires)
      revoked = wire.revoked == 0 ? nil : Action(wire.revoked, wire.revoker)
      isDiscovered = wire.isDiscovered
    }
  }

  /// The record of a join token, without its secret.
  public struct Token: Hashable, Sendable {
    /// The ID of the member that it admits.
    public var id: MemberID
    public var isReadReplica: Bool
    public var issued: Action
    public var expires: Date
    /// Nil unless it is revoked.
    public var revoked: Action?
    /// Whether a member has joined with it.
    public var isUsed: Bool
    /// The name of that member; nil if there is none, or it has been removed.
    public var memberName: String?

    init(_ wire: Martletpb.TokenRecord) {
      id = MemberID(rawValue: wire.id)
      isReadReplica = wire.isReadReplica
      issued = Action(wire.issued, wire.issuer)
      expires = Date(seconds: wire.expires)
      revoked = wire.revoked == 0 ? nil : Action(wire.revoked, wire.revoker)
      isUsed = wire.isUsed
      memberName = wire.member.nonEmpty
    }
  }
}

extension Date {
  /// Takes seconds since 1970.
  init(seconds: Int64) { self.init(timeIntervalSince1970: Double(seconds)) }
}

extension String {
  var nonEmpty: String? { isEmpty ? nil : self }
}
