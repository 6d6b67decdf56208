import MartletAuth

/// Passes each version of the replicated tables on once: to the owner, and to the checks of permissions and limits of later entries.
struct TablePublisher {
  var tablesChanged: (ReplicatedTables) -> Void = { _ in }
  var loggedIn: (LogIn, UInt64) -> Void = { _, _ in }
  /// The users' permissions as of the published version. Mutable because it caches them.
  var access: AccessChecker
  /// Mutable for the same reason.
  var limits: LimitScopes
  var leaseOwners: LeaseOwners
  private var version: Int

  init(_ tables: ReplicatedTables) {
    access = AccessChecker(tables.auth)
    limits = LimitScopes(tables.limits, tables.auth)
    leaseOwners = LeaseOwners(tables.auth)
    version = tables.version
  }

  /// To be called after each entry that may change a table.
  mutating func publish(_ tables: ReplicatedTables) {
    guard tables.version != version else { return }
    version = tables.version
    assert(tables.findFault() == nil, tables.findFault() ?? "")
    access.update(tables.auth)
    limits = LimitScopes(tables.limits, tables.auth)
    leaseOwners = LeaseOwners(tables.auth)
    tablesChanged(tables)
  }
}
