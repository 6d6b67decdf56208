package import MartletInternalProto
import MartletMembership
package import MartletProto

/// Exchanges `LocationBeacon`s on the subnet of a managed member. Its socket is open until it is released.
package struct SubnetSearch {
  private let renewer: CertificateRenewer
  private var socket: SubnetSocket?

  /// `renewer` has the key that signs the beacons.
  package init(_ renewer: CertificateRenewer) {
    self.renewer = renewer
  }

  /// Returns the locations that have arrived since the last call.
  package mutating func exchange(
    _ own: Martletpb.MemberLocation,
    announces: Bool
  ) -> [Martletpb.MemberLocation] {
    let key = renewer.authorities.beaconKey
    if socket == nil, let url = try? ServerURL(own.peerURL) { socket = SubnetSocket(on: url.host) }
    if announces { socket?.broadcast(LocationBeacon.signed(own, with: key)) }
    return (socket?.receive() ?? []).compactMap { LocationBeacon.verified($0, with: key) }
  }
}
