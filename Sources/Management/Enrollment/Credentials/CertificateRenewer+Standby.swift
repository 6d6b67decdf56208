import Logging
package import MartletMember
import MartletProto
import MartletReplica

extension CertificateRenewer {
  /// Lets a starting standby catch up until its recovery key decrypts the authorities in its data, which may be older than
  /// that key. It gives up only when the whole backup has been applied, and the primary has had time to upload a new key;
  /// `FirstStart` then reports the failure. `catchUp` returns whether it has reached the end of the backup.
  package func awaitAuthorities(
    ofStandby member: LocalMember,
    catchUp: () async throws -> Bool
  ) async throws {
    guard let key = recoveryKey else { return }
    // At the first start, the wrong file is the more likely cause, and an operator is waiting.
    let patience: Duration = authorities.state.epoch == 0 ? .seconds(3) : BackupHeartbeat.interval
    let deadline = ContinuousClock.now + patience
    var hasWarned = false
    while case let recovered = authorities.recovering(member.status.credentials, with: key),
      !recovered.isRecovered
    {
      if hasWarned {
        try await Task.sleep(for: .seconds(1))
      } else {
        hasWarned = true
        member.logger.warning(
          "not ready: looking for the certificate authorities in the rest of the backup",
          metadata: ["cause": "\(recovered.unsealingFailure)"]
        )
      }
      let isLast: Bool = .now >= deadline
      if try await catchUp(), isLast { return }
    }
  }
}
