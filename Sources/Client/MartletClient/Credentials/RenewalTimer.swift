import Logging
import MartletTLS

/// Asks the cluster regularly for a successor of the client's certificate. The cluster decides when one is due, because only it
/// knows of a rotation.
struct RenewalTimer {
  let caller: CallExecutor

  /// It bounds how long a rotation of the authorities waits for this client.
  private static let intervalMax: Duration = .seconds(600)
  private static let retryInterval: Duration = .seconds(30)
  private static let checksPerLifetime: Int = 16

  /// Returns when the task is cancelled.
  func run() async {
    let logger: Logger = caller.configuration.logger
    let scope = CallScope(caller: caller, client: nil, deadline: Self.retryInterval)
    var lastFailure: String?
    repeat {
      do throws(ClientError) {
        let renewal = try await ClusterCredentials(scope: scope).renewCertificate()
        lastFailure = nil
        guard renewal.isRenewed else { continue }
        logger.info("renewed the client certificate", metadata: ["serial": "\(renewal.serial)"])
      } catch {
        guard !Task.isCancelled, exchange(&lastFailure, with: error.message) != error.message else {
          continue
        }
        logger.warning(
          "failed to renew the client certificate",
          metadata: ["cause": "\(error.message)"]
        )
      }
    } while await Background.sleep(for: pause(afterFailure: lastFailure != nil))
  }

  private func pause(afterFailure: Bool) -> Duration {
    let longest: Duration = afterFailure ? Self.retryInterval : Self.intervalMax
    guard let certificate = caller.endpoints.tlsSource?.current.certificates.presented.first
    else { return longest }
    let seconds: Int = (certificate.notAfter - certificate.issued) / Self.checksPerLifetime
    // The certificate of another authority may have any times.
    guard certificate.notAfter > certificate.issued else { return longest }
    return min(longest, .seconds(max(1, seconds))) * Double.random(in: 0.75...1)
  }
}
