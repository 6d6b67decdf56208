package import NIOCore

/// Pauses a listening socket, in whose pipeline it belongs, when the system lacks the resources to accept a
/// connection. New connections then wait in the socket's queue for a second, because retrying at once would
/// only keep the event loop busy.
package final class AcceptPause: ChannelInboundHandler {
  package typealias InboundIn = any Channel

  private static let pause = TimeAmount.seconds(1)

  private let refusals: RefusalReport

  package init(_ refusals: RefusalReport) {
    self.refusals = refusals
  }

  package func errorCaught(context: ChannelHandlerContext, error: any Error) {
    guard let error = error as? IOError, error.isShortage else {
      context.fireErrorCaught(error)
      return
    }
    refusals.note(ListenFailure.reason(of: error))
    // Holding back `read` calls, as SwiftNIO's own handler does, is not enough: a read that has failed stays
    // pending and is tried again. Setting the option cannot fail on an open channel.
    let channel = context.channel
    _ = channel.setOption(.autoRead, value: false)
    channel.eventLoop.scheduleTask(in: Self.pause) {
      _ = channel.setOption(.autoRead, value: true)
    }
  }
}
