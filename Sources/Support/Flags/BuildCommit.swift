import CMartletSupport

/// The commit of this build, from the variable `MARTLET_COMMIT`, which the packaging scripts set.
package enum BuildCommit {
  /// A further line for a program's version, with etcd's label; empty if the commit is unknown.
  package static var versionSuffix: String {
    let commit = String(cString: martlet_commit())
    return commit.isEmpty ? "" : "\nGit SHA: \(commit)"
  }
}
