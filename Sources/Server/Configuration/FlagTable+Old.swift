// Flags of etcd 3.4 and 3.5 that later releases have renamed or removed.
extension FlagTable {
  static let renamed: [ServerFlag] =
    [
      "enable-distributed-tracing", "distributed-tracing-address",
      "distributed-tracing-service-name", "distributed-tracing-instance-id",
      "distributed-tracing-sampling-rate", "corrupt-check-time", "compact-hash-check-time",
      "compaction-batch-limit", "compaction-sleep-interval", "peer-skip-client-san-verification",
      "watch-progress-notify-interval", "downgrade-check-time", "memory-mlock",
      "warning-apply-duration", "warning-unary-request-duration",
      "bootstrap-defrag-threshold-megabytes", "snapshot-catchup-entries", "max-learners",
      "backend-bbolt-freelist-type",
    ].map { renamed($0) } + [
      gate("experimental-initial-corrupt-check", "InitialCorruptCheck"),
      gate("experimental-compact-hash-check-enabled", "CompactHashCheck"),
      gate("experimental-enable-lease-checkpoint", "LeaseCheckpoint"),
      gate("experimental-enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
      gate("experimental-txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
      gate("experimental-stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
      gate("experimental-set-member-localaddr", "SetMemberLocalAddr"),
    ]

  private static func renamed(_ name: String) -> ServerFlag {
    guard let flag = current.first(where: { $0.name == name }) else {
      preconditionFailure("there is no flag --\(name)")
    }
    return ServerFlag(
      "experimental-\(name)",
      flag.kind,
      default: flag.defaultText,
      .renamed(to: name),
      "Use --\(name) instead."
    )
  }

  private static func gate(_ name: String, _ gate: String) -> ServerFlag {
    ServerFlag(
      name,
      .gate(gate),
      default: gate == "TxnModeWriteWithSharedBuffer" ? "true" : "false",
      .renamed(to: "feature-gates"),
      "Use --feature-gates=\(gate)=true instead."
    )
  }

  static let gone: [ServerFlag] = [
    old("max-snapshots", .integer(nil), "5", "there are no snapshot files"),
    old("v2-deprecation", .text(nil), "not-yet", "there is no v2 store"),
    old(
      "proxy",
      .choice(["off"], nil),
      "off",
      "there is no v2 proxy; see martlet gateway and martlet grpc-proxy"
    ),
    old("proxy-failure-wait", .integer(nil), "5000", "there is no v2 proxy"),
    old("proxy-refresh-interval", .integer(nil), "30000", "there is no v2 proxy"),
    old("proxy-dial-timeout", .integer(nil), "1000", "there is no v2 proxy"),
    old("proxy-write-timeout", .integer(nil), "5000", "there is no v2 proxy"),
    old("proxy-read-timeout", .integer(nil), "0", "there is no v2 proxy"),
    old("debug", .bool(nil), "false", "use --log-level=debug"),
    old("log-package-levels", .text(nil), "", "use --log-level"),
  ]

  private static func old(
    _ name: String,
    _ kind: ServerFlag.Kind,
    _ defaultText: String,
    _ why: String
  ) -> ServerFlag {
    ServerFlag(name, kind, default: defaultText, .gone(why), "No effect: \(why).")
  }
}
