import FoundationEssentials
import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// The page's call about a managed cluster's certificates, tokens and authorities. Times are in milliseconds since 1970.
enum CredentialMethods {
  private static let availability = Availability(subject: "Client certificates and join tokens")

  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    let credentials = store.client.credentials.withDeadline(store.connection.timeout)
    return [
      "credentials": .call { (_: NoFields) in
        try await availability.explaining {
          let certificates = try await credentials.certificates()
          let tokens = try await credentials.tokens()
          let status = try await credentials.authorityStatus()
          return [
            "certificates": .array(certificates.map { json($0) }),
            "tokens": .array(tokens.map { json($0) }), "authorities": json(status),
          ]
        }
      }
    ]
  }

  private static func json(_ status: ClusterCredentials.AuthorityStatus) -> JSONValue {
    let generations = status.generations.map { generation -> JSONValue in
      [
        "number": .integer(generation.number), "name": .string(generation.name),
        "created": generation.created.map { json($0) },
      ]
    }
    let urgent = status.expiringCertificates.filter(\.state.needsAction)
    return [
      "generations": .array(generations), "active": .integer(status.activeGeneration),
      "isUrgent": .bool(status.isUrgent), "recoveryKey": status.recoveryKeySet.map { json($0) },
      "awaited": .strings(status.awaitedMembers.map(\.description)),
      "excluded": .strings(status.excludedMembers.map(\.description)),
      "outdated": .array(status.outdatedCertificates.map { json($0) }),
      "expiring": .strings(urgent.map(\.certificate.serial)),
    ]
  }

  private static func json(_ use: ClusterCredentials.CertificateUse) -> JSONValue {
    [
      "certificate": json(use.certificate), "isConnected": .bool(use.isConnected),
      "lastUsed": use.lastUsed.map { json($0) },
    ]
  }

  private static func json(_ certificate: ClusterCredentials.Certificate) -> JSONValue {
    [
      "serial": .string(certificate.serial), "user": .string(certificate.user),
      "generation": .integer(certificate.generation), "issued": json(certificate.issued),
      "expires": json(certificate.expires), "revoked": certificate.revoked.map { json($0) },
    ]
  }

  private static func json(_ token: ClusterCredentials.Token) -> JSONValue {
    [
      "id": .string(token.id.description), "isReadReplica": .bool(token.isReadReplica),
      "issued": json(token.issued), "expires": json(token.expires),
      "revoked": token.revoked.map { json($0) }, "isUsed": .bool(token.isUsed),
      "member": token.memberName.map { .string($0) },
    ]
  }

  private static func json(_ action: ClusterCredentials.Action) -> JSONValue {
    [
      "time": json(action.time), "user": action.principal?.user.map { .string($0) },
      "serial": action.principal?.certificateSerial.map { .string($0) },
      "member": action.principal?.memberName.map { .string($0) },
    ]
  }

  private static func json(_ date: Date) -> JSONValue {
    .number("\(date.timeIntervalSince1970 * 1000)")
  }
}
