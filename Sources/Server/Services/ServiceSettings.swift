package import MartletBase
package import MartletConfiguration

/// The settings that the services need.
package struct ServiceSettings: Sendable {
  package var requestBytesMax: Int
  package var transactionOperationsMax: Int
  /// The shortest time to live of a lease; shorter ones are raised to it.
  var leaseSecondsMin: Int64
  /// Whether changes of the membership must leave a healthy cluster.
  var isReconfigurationStrict: Bool
  var learnersMax: Int
  /// How long a watch must have been idle before it gets a progress notification, if it has asked for
  /// those.
  var watchProgressNotifyInterval: Duration
  /// Requests that take at least this long are listed by `martletctl slow`.
  var slowRequestDuration: Duration
  var limits: OverloadLimits
  /// The plan of the start. `MemberContext.memory` has the current limit.
  package let memory: MemoryPlan
  /// The folder with the store's file.
  package var databaseDirectory: String
  package var dataDirectory: String
  /// Nil unless the member was created by `martlet init` or `martlet join`.
  package var managed: ManagedSettings?

  init(_ configuration: ResolvedConfiguration, databaseDirectory: String) {
    let source = configuration.source
    requestBytesMax = source.maxRequestBytes
    transactionOperationsMax = source.maxTxnOps
    leaseSecondsMin = source.leaseSecondsMin
    isReconfigurationStrict = source.strictReconfigCheck
    learnersMax = source.maxLearners
    watchProgressNotifyInterval = source.watchProgressNotifyInterval
    slowRequestDuration = source.warningUnaryRequestDuration
    limits = source.limits
    memory = source.memory
    self.databaseDirectory = databaseDirectory
    dataDirectory = configuration.dataDirectoryPath
    managed = source.managed
  }
}
