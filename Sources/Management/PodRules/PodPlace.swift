/// The pod to which a volume is bound. A copy of the volume has the same content, but not the same place.
package struct PodPlace: Equatable, Sendable {
  /// The StatefulSet's name and its domain, which includes the namespace, as in `db.db-headless.shop.svc.cluster.local`.
  package let set: String
  package let ordinal: Int

  package init(set: String, ordinal: Int) {
    self.set = set.lowercased().split(separator: ".").joined(separator: ".")
    self.ordinal = ordinal
  }

  /// Nil unless the host has the form NAME-ORDINAL or NAME-ORDINAL.DOMAIN.
  package init?(host: String) {
    let name: Substring = host.prefix { $0 != "." }
    guard let dash = name.lastIndex(of: "-"), let ordinal = Int(name[dash...].dropFirst()) else {
      return nil
    }
    self.init(set: "\(name[..<dash])\(host.dropFirst(name.count))", ordinal: ordinal)
  }

  /// A name may omit the end of the domain, which the pod's resolver adds.
  package func isInSet(of other: PodPlace) -> Bool {
    zip(set.split(separator: "."), other.set.split(separator: ".")).allSatisfy { $0 == $1 }
  }

  /// The place of unbound data that this pod has found, by the hosts in its member list. `ownHost` is that of the data's
  /// member, if known. Nil without a member list.
  package func origin(ofDataListing hosts: [String], ownHost: String?) -> PodPlace? {
    guard let first = hosts.first else { return nil }
    let pods: [PodPlace] = hosts.compactMap { PodPlace(host: $0) }
    if pods.contains(where: isInSet) {
      return PodPlace(set: set, ordinal: ownHost.flatMap { PodPlace(host: $0) }?.ordinal ?? ordinal)
    }
    // A single member outside any pod is a snapshot that was restored by hand, and has no peers to contact.
    return pods.first ?? (hosts.count == 1 ? self : PodPlace(set: first, ordinal: 0))
  }
}
