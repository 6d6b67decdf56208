import Logging
import MartletBase
import NIOCore

/// What the streams and the calls to one peer share.
struct PeerContext: Sendable {
  /// The peer as the member table has it; without URLs if it is not listed there.
  let address: PeerAddress
  let traffic: PeerTraffic
  let routes = PeerRoutes()
  /// The causes of failed connections that were logged since a stream was last opened.
  let logOnce = LogOnce<String>()

  // Shared by all peers.
  let configuration: PeerConfiguration
  let handlers: PeerHandlers
  let announcement: PeerAnnouncement
  let tls: PeerTLS?
  let logger: Logger
  let eventLoop: any EventLoop

  var id: MemberID { address.id }
  var metadata: PeerMetadata { PeerMetadata(own: configuration, to: id) }
}
