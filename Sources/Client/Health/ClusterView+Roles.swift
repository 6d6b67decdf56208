import MartletProto

extension ClusterView {
  /// The backups that still work, but only with credentials that could not be renewed.
  var roleProblems: [Problem] {
    backups.filter { $0.report.failure.isEmpty }.flatMap {
      Self.roleProblems(of: $0.member.label, cause: $0.report.renewalFailure)
    }
  }

  static func roleProblems(of subject: String, cause: String) -> [Problem] {
    guard !cause.isEmpty else { return [] }
    let step = Remedy(
      "Check the role and the service that issues its credentials. The previous ones are used until S3 rejects them."
    )
    return [
      Problem(
        .backupCredentialsStale,
        .warning,
        "\(subject) cannot renew its credentials for the backup",
        cause: cause,
        [step]
      )
    ]
  }
}
