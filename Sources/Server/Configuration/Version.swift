import MartletBase

/// The versions that this build reports.
public enum Version {
  /// Martlet's own version.
  public static let martlet = Release.martlet
  /// The etcd release whose API this build serves. Clients use it to decide which features they can
  /// use.
  public static let etcdCompatible = Release.etcdCompatible
  /// The newest cluster version that this build supports, as `major.minor`.
  package static let cluster = Release.api
  /// The storage version that `Status` reports, in etcd's numbering. Snapshot files do not carry it: they have the
  /// schema of etcd 3.5, which every release from 3.4 on restores.
  package static let storage = "\(Release.api).0"
}
