import CMartletNghttp2
import MartletHTTP2
import MartletTestSupport
import NIOCore
import Testing

/// Since 1.67, nghttp2 ends the whole connection if the window of one stream overflows.
private let overflowEndsConnection = nghttp2_version(0x01_43_00) != nil

@Suite("Peers that wear out a server are cut off")
struct FloodTests {
  private let enhanceYourCalm: UInt32 = 11

  private func expectCutOff(_ server: RawServer, _ abuse: HTTP2Abuse) {
    #expect(server.session.closeReason == .abuse(abuse))
    let goAway = server.frames().last
    #expect(goAway?.type == Raw.goAway)
    #expect(goAway?.errorCode == enhanceYourCalm)
    // Further input is ignored.
    let ends = server.side.endCount
    server.send(Raw.request(2_000_001))
    #expect(server.side.endCount == ends)
    #expect(server.session.isFinished)
    server.session.close(.finished)
    #expect(server.side.closeReasons == [.abuse(abuse)])
    #expect(server.session.liveStreamCount == 0)
  }

  @Test func rapidReset() {
    let server = RawServer()
    let times = server.flood(timesMax: 50_000) { time in
      let id = Int32(2 * time + 1)
      return Raw.request(id) + Raw.reset(id)
    }
    #expect(times == HTTP2Configuration.FloodLimits().cancelsBurst + 1)
    expectCutOff(server, .resets)
  }

  /// After the server was held up, the requests and the resets of thousands of calls that timed out
  /// arrive together. The connection is kept, and so are its other streams.
  @Test func callsWhoseTimeRanOutDuringAPauseAreNoFlood() {
    let server = RawServer()
    server.send(Raw.request(1, flags: Raw.endHeaders))
    let calls = (1...3_000).map { Int32(2 * $0 + 1) }
    server.now = server.now + .seconds(2)
    server.send(calls.flatMap { Raw.request($0) } + calls.flatMap { Raw.reset($0) })
    #expect(server.session.closeReason == nil)
    #expect(server.session.liveStreamCount == 1)
    server.send(Raw.frame(Raw.data, flags: Raw.endStream, stream: 1, [1]))
    #expect(server.side.seen[1]?.endCount == 1)
  }

  /// The same when the calls were answered before their resets were read, and nothing could be written yet.
  @Test func answersToCallsThatWereTakenBackAreNoBacklog() {
    let server = RawServer()
    server.send(Raw.request(1, flags: Raw.endHeaders))
    server.answer()
    let calls = (1...3_000).map { Int32(2 * $0 + 1) }
    server.send(calls.flatMap { Raw.request($0) } + calls.flatMap { Raw.reset($0) })
    #expect(server.session.closeReason == nil)
    #expect(server.session.liveStreamCount == 1)
    _ = server.frames()
    // From then on, only what is in the queue counts.
    server.send(Raw.frame(Raw.data, flags: Raw.endStream, stream: 1, [1]))
    #expect(server.side.seen[1]?.endCount == 1)
  }

  /// Clients whose calls time out again and again, since the server answers nothing, are not cut
  /// off: each call had at least 100 ms before it was reset.
  @Test(.optimizedBuild, .tags(.slow)) func callsWhoseTimeRunsOutAgainAndAgainAreNoFlood() {
    let server = RawServer()
    var last: Int32 = 1
    for _ in 0..<60 {
      let calls = (0..<3_000).map { last + 2 * Int32($0) }
      last += 2 * 3_000
      server.send(calls.flatMap { Raw.request($0) })
      server.now = server.now + .milliseconds(100)
      server.send(calls.flatMap { Raw.reset($0) })
      _ = server.frames()
    }
    #expect(server.session.closeReason == nil)
    #expect(server.session.liveStreamCount == 0)
  }

  @Test func resetsWithinTheBudgetAreServed() {
    let server = RawServer()
    let times = server.flood(timesMax: 5_000) { time in
      server.now = server.now + .milliseconds(10)
      let id = Int32(2 * time + 1)
      return Raw.request(id) + Raw.reset(id)
    }
    #expect(times == 5_000)
    #expect(server.session.closeReason == nil)
  }

  /// Frames that make the server reset its streams count like resets by the peer.
  @Test func provokedResets() {
    let server = RawServer()
    let times = server.flood(timesMax: 5_000) { time in
      let id = Int32(2 * time + 1)
      return Raw.request(id) + Raw.window(id, 0x7fff_ffff)
    }
    #expect(times <= 1_001)
    if overflowEndsConnection {
      #expect(server.session.closeReason == .protocolError)
    } else {
      expectCutOff(server, .resets)
    }
  }

  /// From 1.67 on, nghttp2 counts each as a glitch, and allows at most 10,000.
  @Test func lateResponsesToCancelledCallsAreNoAbuse() throws {
    let pair = SessionPair()
    pair.echo()
    pair.pump()
    for _ in 0..<120 {
      let streams = try (0..<100).map { _ in
        try #require(pair.client.openStream(Blocks.request, endStream: true))
      }
      pair.carry(from: pair.client, to: pair.server)
      for stream in streams { pair.client.reset(stream, errorCode: NGHTTP2_CANCEL.rawValue) }
      let resets = pair.client.drain(now: pair.now)
      pair.carry(from: pair.server, to: pair.client)
      pair.server.receivePieces(resets, pieceBytes: pair.pieceBytes, now: pair.now)
      pair.pump()
      pair.now = pair.now + .seconds(10)
    }
    #expect(pair.client.closeReason == nil && pair.server.closeReason == nil)
  }

  @Test func pingsNotRead() {
    var configuration = HTTP2Configuration()
    configuration.keepalive.pingStrikesMax = .max
    configuration.floodLimits.controlFramesBurst = 1 << 20
    let server = RawServer(configuration)
    let ping = Raw.frame(Raw.ping, [1, 2, 3, 4, 5, 6, 7, 8])
    let times = server.flood(timesMax: 100_000, readsAnswers: false) { _ in ping }
    #expect(times < 2_000)
    #expect(server.session.closeReason == .abuse(.unreadAnswers))
  }

  @Test func pingsReadAsTheyCome() {
    var configuration = HTTP2Configuration()
    configuration.keepalive.pingStrikesMax = .max
    let server = RawServer(configuration)
    let ping = Raw.frame(Raw.ping, [1, 2, 3, 4, 5, 6, 7, 8])
    #expect(server.flood(timesMax: 100_000) { _ in ping } <= 4_097)
    expectCutOff(server, .controlFrames)
  }

  @Test func settings() {
    let server = RawServer()
    let frame = Raw.frame(Raw.settings, [0, 4, 0, 0, 0xff, 0xff])
    #expect(server.flood(timesMax: 10_000) { _ in frame } < 200)
    expectCutOff(server, .controlFrames)
  }

  @Test func tooManySettingsInAFrame() {
    let server = RawServer()
    let entries = Array(repeating: [0, 4, 0, 0, 0xff, 0xff] as [UInt8], count: 100)
    server.send(Raw.frame(Raw.settings, entries.flatMap { $0 }))
    #expect(server.frames().last?.errorCode == enhanceYourCalm)
    #expect(server.session.closeReason == .protocolError)
  }

  @Test func emptyData() {
    let server = RawServer()
    server.send(Raw.request(1, flags: Raw.endHeaders))
    #expect(server.flood(timesMax: 10_000) { _ in Raw.frame(Raw.data, stream: 1) } < 5_000)
    expectCutOff(server, .controlFrames)
  }

  /// DATA frames may cross the end of their stream on the wire, so they are no offence: their
  /// content is dropped and their bytes are given back to the connection's window.
  @Test func dataOnClosedStreamsIsDropped() {
    var configuration = HTTP2Configuration()
    configuration.connectionWindowBytes = 100_000
    let server = RawServer(configuration)
    server.answer()
    server.send(Raw.request(1))
    _ = server.frames()
    #expect(server.session.liveStreamCount == 0)
    let data = Raw.frame(Raw.data, stream: 1, [UInt8](repeating: 1, count: 10_000))
    var windowBytes = 100_000
    for _ in 0..<100 {
      windowBytes -= 10_000
      #expect(windowBytes >= 0)
      server.send(data)
      for frame in server.frames() {
        #expect(frame.type == Raw.windowUpdate)
        windowBytes += frame.payload.reduce(0) { $0 << 8 | Int($1) }
      }
    }
    #expect(server.session.closeReason == nil)
    #expect(server.side.bodyBytes == 0)
  }

  @Test func dataOnIdleStreamsEndsTheConnection() {
    let server = RawServer()
    server.send(Raw.frame(Raw.data, stream: 7, [1]))
    #expect(server.frames().last?.type == Raw.goAway)
    #expect(server.session.closeReason == .protocolError)
  }

  /// A peer that only sends PRIORITY or WINDOW_UPDATE frames is cut off.
  @Test(arguments: [Raw.priority, Raw.windowUpdate])
  func idleTalk(type: UInt8) {
    let server = RawServer()
    let payload: [UInt8] = type == Raw.priority ? [0, 0, 0, 0, 16] : [0, 0, 0, 1]
    let stream: Int32 = type == Raw.priority ? 1 : 0
    let frame = Raw.frame(type, stream: stream, payload)
    #expect(server.flood(timesMax: 10_000) { _ in frame } < 5_000)
    expectCutOff(server, .controlFrames)
  }

  @Test func continuations() {
    let server = RawServer()
    server.send(Raw.frame(Raw.headers, stream: 1, Raw.requestFields))
    let times = server.flood(timesMax: 1_000) { _ in Raw.frame(Raw.continuation, stream: 1) }
    #expect(times < 20)
    expectCutOff(server, .continuations)
  }

  @Test func longHeadersEndTheirStreamOnly() {
    let server = RawServer()
    server.answer()
    let long = Raw.requestFields + Raw.fields([("long", String(repeating: "x", count: 16_300))])
    server.send(
      Raw.frame(Raw.headers, flags: Raw.endStream, stream: 1, Array(long.prefix(16_000)))
        + Raw.frame(
          Raw.continuation,
          flags: Raw.endHeaders,
          stream: 1,
          Array(long.dropFirst(16_000))
        )
    )
    let resets = server.frames().filter { $0.type == Raw.resetStream }
    #expect(resets.map(\.errorCode) == [enhanceYourCalm])
    #expect(server.side.seen[1]?.blocks == [])
    #expect(server.side.seen[1]?.closedCodes == [enhanceYourCalm])
    #expect(server.session.closeReason == nil)
    server.send(Raw.request(3))
    #expect(server.side.seen[3]?.blocks.count == 1)
    #expect(server.side.seen[3]?.endCount == 1)
  }

  /// The number of header fields is limited as well as their length.
  @Test func manyShortHeadersCountToo() {
    let server = RawServer()
    let many = Raw.requestFields + Raw.fields(Array(repeating: ("a", "b"), count: 600))
    server.send(Raw.frame(Raw.headers, flags: Raw.endHeaders | Raw.endStream, stream: 1, many))
    let resets = server.frames().filter { $0.type == Raw.resetStream }
    #expect(resets.map(\.errorCode) == [enhanceYourCalm])
    #expect(server.side.endCount == 0)
  }

  @Test func streamWindowOverflowEndsTheStream() {
    let server = RawServer()
    server.send(Raw.request(1, flags: Raw.endHeaders) + Raw.window(1, 0x7fff_ffff))
    let frames = server.frames()
    #expect(frames.map(\.errorCode) == [3])
    guard !overflowEndsConnection else {
      #expect(frames.map(\.type) == [Raw.goAway])
      return
    }
    #expect(frames.map(\.type) == [Raw.resetStream])
    #expect(server.side.seen[1]?.closedCodes == [3])
    #expect(server.session.closeReason == nil)
  }

  @Test(arguments: [Raw.window(0, 0x7fff_ffff), Raw.window(0, 0), Raw.window(1, 0)])
  func brokenWindowUpdatesEndTheConnection(frame: [UInt8]) {
    let server = RawServer()
    server.send(Raw.request(1, flags: Raw.endHeaders) + frame)
    #expect(server.frames().last?.type == Raw.goAway)
    #expect(server.session.closeReason == .protocolError)
    #expect(server.session.isFinished)
  }

  @Test func streamsBeyondTheLimit() {
    var configuration = HTTP2Configuration()
    configuration.concurrentStreamsMax = 2
    let server = RawServer(configuration)
    server.send(Raw.request(1) + Raw.request(3) + Raw.request(5))
    #expect(server.side.seen[5] == nil)
    #expect(server.session.liveStreamCount <= 2)
  }

  @Test func unknownPreface() {
    let server = RawServer(isStarted: false)
    server.send(Array("GET / HTTP/1.1\r\nHost: a\r\n\r\n".utf8))
    #expect(server.session.closeReason == .protocolError)
    #expect(server.session.isFinished)
  }

  /// A well-behaved client at full speed is not cut off, even when no time passes.
  @Test func honestTrafficIsServed() {
    let server = RawServer()
    server.answer()
    let times = server.flood(timesMax: 30_000) { time in
      Raw.request(Int32(2 * time + 1)) + Raw.window(0, 1)
    }
    #expect(times == 30_000)
    #expect(server.session.closeReason == nil)
    #expect(server.side.endCount == 30_000)
  }

  /// Thousands of small frames are in flight before the client acknowledges the first of them, with
  /// two WINDOW_UPDATEs each, as gRPC's C core does.
  @Test func acknowledgementsThatComeTogetherAreServed() {
    let server = RawServer()
    server.answer()
    let count = 6_000
    let times = server.flood(timesMax: count) { Raw.request(Int32(2 * $0 + 1)) }
    #expect(times == count)
    let acknowledged = server.flood(timesMax: 2 * count) { _ in Raw.window(0, 1) }
    #expect(acknowledged == 2 * count)
    #expect(server.session.closeReason == nil)
    // The WINDOW_UPDATEs that the sent frames allow are used up in the end.
    let more = server.flood(timesMax: 400_000) { _ in Raw.window(0, 1) }
    #expect(more < 300_000)
    expectCutOff(server, .controlFrames)
  }
}
