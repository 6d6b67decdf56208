import MartletCrypto
import MartletProto
import MartletReplica
import MartletTLS

/// The certificate authorities that a managed member trusts, and those of their private keys that it has.
struct Authorities: Sendable {
  /// The peer authority and the client authority of one generation.
  struct Keys: Sendable {
    let peer: CertificateAuthority
    let client: CertificateAuthority

    /// See `AuthorityGeneration.name`.
    var name: String { client.commonName }
  }

  private(set) var state: Martletpb.AuthorityState
  /// A read replica has none. The member that begins a rotation has the new ones before `state` lists them.
  var keys: [Keys]

  /// The authorities of a cluster whose log has not recorded any.
  init(_ first: Keys) {
    state = Martletpb.AuthorityState(
      lineage: first.name,
      generations: [first.generation(number: 1)],
      active: 1
    )
    keys = [first]
  }

  init(_ message: Martletpb.MemberCredentials) throws(TLSError) {
    guard let state = message.authorities, state.generation(state.active) != nil else {
      throw .failed("there is no active certificate authority")
    }
    self.state = state
    keys = []
    for item in message.keys { keys.append(try Keys(item)) }
  }

  var message: Martletpb.MemberCredentials { .init(authorities: state, keys: keys.map(\.message)) }

  func keys(of number: UInt64) -> Keys? {
    let name = state.generation(number)?.name
    return keys.first { $0.name == name }
  }

  var lacksKeys: Bool { state.generations.contains { keys(of: $0.number) == nil } }

  /// In PEM, the active generation first.
  var trustedPeers: String { trusted.map(\.peerCertificate).joined() }
  var trustedClients: String { trusted.map(\.clientCertificate).joined() }

  private var trusted: [Martletpb.AuthorityGeneration] {
    state.generations.filter { $0.number == state.active }
      + state.generations.filter { $0.number != state.active }
  }

  /// Whether `other` is an earlier or later state of the same cluster. A member that has lost its file
  /// `tls/authorities` knows only the generation that was active.
  func isRelated(to other: Martletpb.AuthorityState) -> Bool {
    state.lineage == other.lineage || other.generation(named: state.lineage) != nil
      || other.retired.contains(state.lineage)
  }

  /// Takes over a state, and forgets the keys of the generations that it lacks.
  mutating func adopt(_ next: Martletpb.AuthorityState) {
    state = next
    keys.removeAll { next.generation(named: $0.name) == nil }
  }

  /// Takes over a later state of the same cluster. The store may be behind the files, so an earlier one is ignored.
  mutating func follow(_ next: Martletpb.AuthorityState) {
    if isRelated(to: next), next.epoch > state.epoch { adopt(next) }
  }

  /// Keeps those of `offered` that are missing.
  mutating func complete(with offered: [Keys]) {
    for item in offered
    where state.generation(named: item.name) != nil
      && !keys.contains(where: { $0.name == item.name })
    {
      keys.append(item)
    }
  }

  /// Signs the broadcasts of members that have moved. Read replicas can derive it too, and clients cannot.
  var beaconKey: SecretKey { Keys.secret(from: state.generations[0].peerCertificate) }
}

extension Authorities.Keys {
  /// Generates both authorities.
  init() throws(TLSError) {
    // martletctl recognizes its cluster by the issuer's name, so that must be unique.
    let suffix = String(UInt64.random(in: 0 ... .max), radix: 16)
    peer = try .generate(name: "Martlet peer authority \(suffix)")
    client = try .generate(name: "Martlet client authority \(suffix)")
  }

  init(_ message: Martletpb.AuthorityKeys) throws(TLSError) {
    peer = try CertificateAuthority(certificate: message.peerCertificate, key: message.peerKey)
    client = try CertificateAuthority(
      certificate: message.clientCertificate,
      key: message.clientKey
    )
  }

  var message: Martletpb.AuthorityKeys {
    Martletpb.AuthorityKeys(
      peerCertificate: peer.certificate,
      peerKey: peer.key,
      clientCertificate: client.certificate,
      clientKey: client.key
    )
  }

  func generation(number: UInt64) -> Martletpb.AuthorityGeneration {
    // The certificates of several generations are concatenated.
    func terminated(_ text: String) -> String { text.utf8.last == 10 ? text : text + "\n" }
    return Martletpb.AuthorityGeneration(
      number: number,
      name: name,
      peerCertificate: terminated(peer.certificate),
      clientCertificate: terminated(client.certificate)
    )
  }

  /// Signs invitations. All members derive the same key.
  var invitationKey: SecretKey { Self.secret(from: peer.key) }

  fileprivate static func secret(from text: String) -> SecretKey {
    let digest = Digest.of(Array(text.filter { !$0.isWhitespace }.utf8), .sha256)
    guard let key = SecretKey(digest) else { preconditionFailure("SHA-256 has 32 bytes") }
    return key
  }
}
