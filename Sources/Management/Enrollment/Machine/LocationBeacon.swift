import MartletCrypto
import MartletInternalProto
import MartletProto

/// The datagram with which a member that has moved announces its peer URL: a `MemberLocation`, followed by its HMAC.
/// Only members can sign one, so no outsider can make a member connect to a host.
enum LocationBeacon {
  static func signed(_ location: Martletpb.MemberLocation, with key: SecretKey) -> [UInt8] {
    let body = location.encoded()
    return body + signature(of: body, key)
  }

  /// Nil unless the datagram was signed with `key`.
  static func verified(_ datagram: [UInt8], with key: SecretKey) -> Martletpb.MemberLocation? {
    guard datagram.count > SecretKey.byteCount else { return nil }
    let body = Array(datagram.dropLast(SecretKey.byteCount))
    // The time of the comparison must not depend on the position of the first difference.
    let pairs = zip(signature(of: body, key), datagram.suffix(SecretKey.byteCount))
    guard pairs.reduce(0, { $0 | ($1.0 ^ $1.1) }) == 0 else { return nil }
    return try? Martletpb.MemberLocation(decoding: body)
  }

  private static func signature(of body: [UInt8], _ key: SecretKey) -> [UInt8] {
    key.derived(for: "location", salt: body).bytes
  }
}
