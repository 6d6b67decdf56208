/// The release of etcd that wrote a data directory, as far as its files show it and its rules for applying entries
/// depend on it. The files never record the patch release.
enum EtcdRelease: Comparable {
  /// 3.4 or 3.5, or unknown.
  case older
  case minor6
  /// 3.7 or later.
  case minor7

  /// `version` is a storage or cluster version such as `3.6.0`.
  init(_ version: String) {
    let parts = version.split(separator: ".")
    guard parts.count >= 2, parts[0] == "3", let minor = Int(parts[1]), minor >= 6 else {
      self = .older
      return
    }
    self = minor == 6 ? .minor6 : .minor7
  }
}
