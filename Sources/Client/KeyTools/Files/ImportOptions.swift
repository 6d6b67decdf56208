/// The flags of `import` that decide what a file means. Nil makes a file that needs the decision an error.
package struct ImportOptions: Sendable {
  package enum Layout: String, CaseIterable, Sendable {
    /// A response of `etcdctl get -w json`, or its list `kvs`.
    case etcdctl
    /// The list of `consul kv export`.
    case consul
    /// Objects with one key for each leaf, whatever their names.
    case nested
  }

  package enum Lists: String, CaseIterable, Sendable {
    /// One key for each item, numbered from 0.
    case index
    /// One key with the items separated by commas.
    case comma
  }

  package enum Nulls: String, CaseIterable, Sendable {
    case skip, empty
  }

  /// For a key that had a lease.
  package enum Leased: String, CaseIterable, Sendable {
    case skip
    /// It gets none. Only for the output of etcdctl.
    case permanent
    /// It gets a new one. Only for an export, which has the TTL.
    case renew
  }

  /// Nil detects it.
  package var layout: Layout?
  package var lists: Lists?
  package var nulls: Nulls?
  package var leased: Leased?
  package var prefix: [UInt8] = []

  package init() {}
}
