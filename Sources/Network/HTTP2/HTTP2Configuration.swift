package import NIOCore

/// Which side of the connection this is.
package enum HTTP2Role: Sendable {
  /// Accepts streams.
  case server
  /// Opens streams.
  case client
}

/// Settings and limits of one HTTP/2 connection. Every bound that protects memory or CPU is here.
package struct HTTP2Configuration: Sendable {
  /// Streams the peer may have open at once (SETTINGS_MAX_CONCURRENT_STREAMS).
  package var concurrentStreamsMax: UInt32 = 16_384
  /// The ID of the first stream that a client opens, which must be odd. IDs go up by two and end at 2^31 - 1;
  /// a connection can open no streams after that.
  package var firstStreamNumber: Int32 = 1
  /// The flow-control window of a stream: bytes that the peer may send before we consume some.
  package var initialWindowBytes: UInt32 = 1 << 20
  /// The flow-control window of the connection: the same for all streams together.
  package var connectionWindowBytes: UInt32 = 8 << 20
  /// A larger window for streams with much data, which would otherwise wait a round trip after each initial window. A stream
  /// gets it after consuming a quarter as much, and keeps it. `countMax` bounds the memory for readers that stop.
  package var wideStreams: (windowBytes: Int, countMax: Int)?
  /// The longest frame payload that the peer may send (SETTINGS_MAX_FRAME_SIZE): 2^14 to 2^24 - 1.
  package var frameBytesMax: UInt32 = 1 << 14
  /// The longest list of header fields accepted, in bytes as RFC 9113 counts them (32 more per field).
  package var headerListBytesMax = 16 << 10
  /// The longest list of header fields sent, in bytes.
  package var sentHeaderBlockBytesMax = 64 << 10
  /// CONTINUATION frames accepted after one HEADERS frame.
  package var continuationsMax = 8

  /// High mark: with this many outgoing bytes buffered, `HTTP2Stream.isWritable` becomes false.
  package var streamBufferedBytesHigh = 256 << 10
  /// Low mark: below it, `isWritable` becomes true again and `streamWritable` is called.
  package var streamBufferedBytesLow = 64 << 10
  /// Memory for control frames (acknowledgements, resets) that the peer does not read, in bytes. A peer that
  /// makes us exceed it is cut off.
  package var outboundBufferedBytesMax = 256 << 10
  /// Stream objects that a connection keeps for reuse.
  package var pooledStreamsMax = 256

  package var keepalive = Keepalive()
  package var floodLimits = FloodLimits()

  /// Time from the connection's start to the peer's preface and first SETTINGS.
  package var handshakeTimeout = TimeAmount.seconds(10)
  /// Time between the first and the last GOAWAY of a graceful shutdown when the peer
  /// answers no PING.
  package var shutdownNoticeTimeout = TimeAmount.seconds(1)
  /// Time for writing the last output to the socket when the connection ends.
  package var lastWriteTimeout = TimeAmount.seconds(20)
  /// Time after that for the peer to read the last output before the socket is closed.
  package var lingerTimeout = TimeAmount.milliseconds(500)

  package static let `default` = HTTP2Configuration()

  package init() {}
}

extension HTTP2Configuration {
  /// PING frames: when we send them, and how many of the peer's we tolerate.
  package struct Keepalive: Sendable {
    /// The shortest time between the peer's PINGs while it has streams (server only).
    package var pingMinInterval = TimeAmount.seconds(5)
    /// The shortest time between the peer's PINGs while it has no stream (server only).
    package var idlePingMinInterval = TimeAmount.hours(2)
    /// How many PINGs may come too early; one more, and the peer is cut off.
    package var pingStrikesMax = 2
    /// Time without input after which we send a PING; nil: never.
    package var pingInterval: TimeAmount? = .hours(2)
    /// Time for any input to arrive after our PING; then the connection is closed.
    package var pingTimeout = TimeAmount.seconds(20)
    /// Whether we send PINGs also while no stream is open.
    package var pingsWithoutStreams = true
    /// How long we stay silent while DATA keeps arriving.
    package var acknowledgementInterval = TimeAmount.seconds(1)

    package init() {}
  }

  /// Budgets for frames that cost us more than they cost the peer. Each is a token bucket: it starts full,
  /// events take tokens, and time refills it. The peer is cut off when the bucket is empty.
  package struct FloodLimits: Sendable {
    /// Frames that make us reset a stream.
    package var resetsBurst = 1_000
    package var resetsPerSecond = 200
    /// RST_STREAM frames for streams that were open for less than `hastyCancelAge`: a peer that opens streams
    /// only to reset them causes more work than `concurrentStreamsMax` allows. The burst covers what may have
    /// gathered while this process was paused: twice as many streams as a peer may have open.
    package var cancelsBurst = 32_768
    package var cancelsPerSecond = 2_048
    package var hastyCancelAge = TimeAmount.milliseconds(100)
    /// All frames but HEADERS and DATA, and DATA without content. nghttp2 skips frames of unknown types
    /// before they are counted.
    package var controlFramesBurst = 4_096
    package var controlFramesPerSecond = 1_024
    /// Tokens that a SETTINGS frame takes in addition to the usual one, as it can make us visit all streams.
    package var settingsCost = 32
    /// Tokens given back for each DATA frame that we send, because the peer answers with WINDOW_UPDATEs.
    package var controlFramesPerDataSent = 2
    /// Bytes of DATA we send for which one more token is given back. gRPC's C core answers each
    /// message that it reads with WINDOW_UPDATEs, and many small ones share a DATA frame.
    package var sentDataBytesPerControlFrame = 16
    /// The most tokens beyond the burst that sending DATA can add: thousands of small frames may be
    /// in flight before the peer acknowledges the first.
    package var controlFramesEarnedMax = 262_144
    /// Tokens given back for each stream that the peer opens: gRPC's C core sends a WINDOW_UPDATE
    /// with each call, even when the response has only trailers.
    package var controlFramesPerStream = 2
    /// Entries accepted in one SETTINGS frame.
    package var settingsEntriesMax = 32

    package init() {}
  }
}
