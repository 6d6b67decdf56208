package import MartletBase
import MartletInjection
package import MartletMembership

/// The URLs at which a member can reach its peers.
///
/// The member table is not enough: a member that has missed a membership change can only catch up by
/// responding to a leader that its table lacks, or lists with an old URL. So peers announce their URLs, and
/// these are tried after those in the table. The transport checks the cluster and member ID of the server
/// that it reaches, so an outdated URL is harmless.
package struct PeerDirectory: Sendable {
  /// The maximum number of peers outside the member table whose URLs are kept.
  package static let unlistedMax = 16

  private let ownID: MemberID
  private let advertised: [ServerURL]
  private var listed: [MemberID: [ServerURL]] = [:]
  /// The latest announcement of each peer, oldest first.
  private var announced: [(id: MemberID, urls: [ServerURL])] = []

  /// `advertised` are the URLs that the member was started with. After a move they are current before its own
  /// table is.
  package init(ownID: MemberID, advertised: [ServerURL]) {
    self.ownID = ownID
    self.advertised = advertised
  }

  /// The URLs that this member announces.
  package var ownURLs: [ServerURL] {
    advertised + listedURLs(of: ownID).filter { !advertised.contains($0) }
  }

  /// All peers, in ascending order.
  package var peers: [MemberID] {
    Set(listed.keys).union(announced.map(\.id)).filter { $0 != ownID }.sorted()
  }

  /// The URLs that the member table has for a member.
  package func listedURLs(of id: MemberID) -> [ServerURL] { listed[id] ?? [] }

  /// The URLs of a peer, in the order in which to try them.
  package func urls(of id: MemberID) -> [ServerURL] {
    let first = listedURLs(of: id)
    guard let other = announced.first(where: { $0.id == id })?.urls, other != first else {
      return first
    }
    return first + other.filter { !first.contains($0) }
  }

  /// Takes over a new member table. Announcements outlast it, since it may be one that the member only passes
  /// through while it catches up; those of removed members are dropped.
  package mutating func update(listed: [MemberID: [ServerURL]], isRemoved: (MemberID) -> Bool) {
    self.listed = listed
    announced.removeAll { isRemoved($0.id) }
    dropExcess()
  }

  /// Records the URLs that a peer has announced, and returns whether they are new. The caller has checked
  /// that the peer belongs to this cluster and was not removed.
  @discardableResult
  package mutating func learn(_ urls: [ServerURL], of id: MemberID) -> Bool {
    let urls = Array(urls.prefix(MemberTable.urlCountMax))
    guard !InjectedBug.urlsNotAnnounced.isOn, id != ownID, !urls.isEmpty,
      !announced.contains(where: { $0.id == id && $0.urls == urls })
    else { return false }
    announced.removeAll { $0.id == id }
    announced.append((id, urls))
    dropExcess()
    return true
  }

  private mutating func dropExcess() {
    let unlisted = announced.map(\.id).filter { listed[$0] == nil }
    let excess = unlisted.dropLast(Self.unlistedMax)
    announced.removeAll { excess.contains($0.id) }
  }
}
