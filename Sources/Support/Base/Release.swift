/// The versions that this build reports.
package enum Release {
  /// Martlet's own version, which programs, packages, pages and the tag of a release have, too.
  package static let martlet = "0.8.0"
  /// The etcd release whose API this build serves, and whose fixes it has. `.github/SECURITY.md` lists them.
  package static let etcdCompatible = "3.7.4"
  /// The version of the API, as etcd's tools print it.
  package static let api = "3.7"
}
