import MartletFlags

// Values out of range that etcd accepts and replaces. In a program that embeds a member they are
// errors instead (`ServerConfiguration.validate`).
extension ConfigurationLoader {
  /// Replaces values out of range as etcd does, with a notice for each.
  mutating func adjustNumbers() {
    let standard = ServerConfiguration()
    adjust("bcrypt-cost", \.bcryptCost, to: standard.bcryptCost) { !(4...31).contains($0) }
    adjust("auth-token-ttl", \.authTokenTTLSeconds, to: standard.authTokenTTLSeconds) { $0 == 0 }
    adjust("auth-token", \.authToken, to: standard.authToken) { $0.isEmpty }
    let validity = standard.clientTLS.selfSignedValidityYears
    adjust("self-signed-cert-validity", \.clientTLS.selfSignedValidityYears, to: validity) {
      $0 == 0
    }
    let notifyInterval = standard.watchProgressNotifyInterval
    adjust("watch-progress-notify-interval", \.watchProgressNotifyInterval, to: notifyInterval) {
      $0 < .zero
    }
    adjust("max-concurrent-streams", \.maxConcurrentStreams, to: standard.maxConcurrentStreams) {
      $0 == 0
    }
    let requestBytesMax = ServerConfiguration.Bound.requestBytesMax
    adjust("max-request-bytes", \.maxRequestBytes, to: requestBytesMax) { $0 > requestBytesMax }
    adjust("raft-read-timeout", \.raftReadTimeout, to: standard.raftReadTimeout) { $0 <= .zero }
    adjust("raft-write-timeout", \.raftWriteTimeout, to: standard.raftWriteTimeout) { $0 <= .zero }
    adjust("grpc-keepalive-min-time", \.grpcKeepAliveMinTime, to: .zero) { $0 < .zero }
    adjust("grpc-keepalive-interval", \.grpcKeepAliveInterval, to: .zero) { $0 < .zero }
    adjust("grpc-keepalive-timeout", \.grpcKeepAliveTimeout, to: .zero) { $0 < .zero }
    adjust("warning-unary-request-duration", \.warningUnaryRequestDuration, to: .zero) {
      $0 < .zero
    }
    adjust("warning-apply-duration", \.warningApplyDuration, to: .zero) { $0 < .zero }
    adjust("corrupt-check-time", \.corruptCheckTime, to: .zero) { $0 < .zero }
  }

  private mutating func adjust<Value>(
    _ name: String,
    _ slot: WritableKeyPath<ServerConfiguration, Value>,
    to value: Value,
    where isOutside: (Value) -> Bool
  ) {
    guard isOutside(configuration[keyPath: slot]) else { return }
    configuration[keyPath: slot] = value
    let text = (value as? Duration).map { GoDuration.text($0) } ?? "\(value)"
    note("--\(name)", "value is out of range; \(text) is used")
  }
}
