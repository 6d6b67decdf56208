import MartletHealth
import MartletJSON
import MartletProto

/// The page's call about the continuous backup. Times are in milliseconds since 1970.
enum BackupMethods {
  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    ["backup": .call { (_: NoFields) in try json(await store.survey.assess()) }]
  }

  private static func json(_ assessment: Assessment) throws -> JSONValue {
    guard let view = assessment.cluster else {
      let detail = assessment.problems.first?.cause ?? ""
      throw ConsoleFailure(502, "No endpoint describes the cluster.", detail: detail)
    }
    guard view.server == .martlet else {
      return Availability.unavailable(
        "The continuous backup requires a member that runs Martlet, and this endpoint is etcd or a proxy. "
          + "You can download a snapshot on the Members page."
      )
    }
    let overview = BackupOverview(view)
    let members = view.members.map { member -> JSONValue in
      [
        "name": .string(member.name.isEmpty ? String(member.id, radix: 16) : member.name),
        "isUploader": .bool(member.id == overview.uploaderID),
        "hasReport": .bool(member.report != nil), "backup": member.report?.backup.map { json($0) },
      ]
    }
    return [
      "members": .array(members), "standby": overview.standby.map { json($0) },
      "problems": .array(overview.problems.map { Assessment.json($0) }),
      "hasAuthorities": view.authorities.map { .bool($0.state?.recoveryKey != nil) },
    ]
  }

  private static func json(_ report: Martletpb.BackupReport) -> JSONValue {
    [
      "url": .string(report.url), "earliest": report.earliest.map { json($0) },
      "latest": report.latest.map { json($0) },
      "lagMilliseconds": .integer(report.lagMilliseconds), "failure": .string(report.failure),
      "isEncrypted": .bool(report.keyFingerprint != 0), "heldBytes": .integer(report.heldBytes),
      "heldBytesMax": .integer(report.heldBytesMax),
      "verification": json(report.verification ?? .init()),
    ]
  }

  private static func json(_ report: Martletpb.VerificationReport) -> JSONValue {
    let last = report.last.map { last -> JSONValue in
      [
        "position": json(last.position ?? .init()), "time": .integer(last.time),
        "ageMilliseconds": .integer(report.ageMilliseconds), "limitation": .string(last.limitation),
      ]
    }
    return [
      "last": last, "intervalMilliseconds": .integer(report.intervalMilliseconds),
      "doubt": .string(report.doubt), "failures": .integer(report.failures),
    ]
  }

  private static func json(_ standby: Martletpb.StandbyReport) -> JSONValue {
    [
      "url": .string(standby.url), "applied": standby.applied.map { json($0) },
      "available": standby.available.map { json($0) },
    ]
  }

  private static func json(_ position: Martletpb.StreamPosition) -> JSONValue {
    ["revision": .integer(position.revision), "time": .integer(position.time)]
  }
}
