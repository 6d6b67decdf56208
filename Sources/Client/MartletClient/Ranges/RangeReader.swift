package import MartletProto
import MartletRPC

/// Reads a range of any size in pieces of at most a few megabytes, in the order of its keys and at one revision.
///
/// The first piece is a page, which is the response to a `Range` with a limit. It fixes the revision and counts the keys. The
/// rest comes through `RangeStream`. If the stream fails for any reason, the next piece is a page again, so only pages
/// are retried and report errors. If a stream fails before its first message, as with etcd 3.6, all further pieces are pages.
///
/// A limit counts keys and not bytes, and so do the messages of etcd's streams. The client therefore rejects a response that is
/// too large when its length arrives, and asks for fewer keys (`PageSize`). `RangeWindows` bounds the server's counting.
///
/// Copies share an open stream, so only one of them may be read.
package struct RangeReader<Piece: RangePiece>: Sendable {
  private let source: any RangeSource
  /// The options of all requests.
  private var template: Etcdserverpb.RangeRequest
  private var windows: RangeWindows
  private var size: PageSize
  /// How many more keys the request's limit allows.
  private var keysLeft: Int64
  /// Nil if the rest is read in pages.
  private var streaming: KV?
  private var stream: OpenStream<StreamedPiece<Piece>>?
  private var needsPage: Bool = true

  /// The maximum number of keys in the following pages.
  package var pageKeysMax: Int64 = .max

  /// The limit of `request` bounds all pieces together, and its sort order is ignored. A reader that `skips` opens no stream.
  package init(
    _ source: any RangeSource,
    _ request: Etcdserverpb.RangeRequest,
    firstKeys: Int64 = PageSize.firstKeys,
    skips: Bool = false
  ) {
    self.source = source
    template = request
    template.sortOrder = .none
    template.sortTarget = .key
    windows = RangeWindows(from: request.key, to: request.rangeEnd)
    size = PageSize(firstKeys: firstKeys, isKeysOnly: request.keysOnly)
    keysLeft = request.limit > 0 ? request.limit : .max
    streaming = skips || request.hasRevisionFilter ? nil : source.streaming
  }

  /// The revision at which the keys are read. Known after the first piece.
  package var revision: Int64 { template.revision }

  /// Where the unread keys begin; nil at the end.
  package var position: [UInt8]? { keysLeft > 0 ? windows.current?.start : nil }

  /// Omits the unread keys before `key`.
  package mutating func skip(to key: [UInt8]) {
    precondition(streaming == nil, "a reader that streams cannot skip")
    windows.skip(to: key)
  }

  /// The next piece, which may be empty; nil after the last. There is at least one. Throws `compacted` if the revision is
  /// compacted before the end.
  package mutating func next() async throws(ClientError) -> Piece? {
    if !needsPage, let piece = await nextStreamed() { return piece }
    await divideWindow()
    return try await nextPage()
  }

  // MARK: Streams

  /// Nil if the range has ended, or must be continued by a page.
  private mutating func nextStreamed() async -> Piece? {
    while let streaming, keysLeft > 0, let window = windows.current {
      let message: StreamedPiece<Piece>?
      do throws(ClientError) {
        if let stream {
          message = try await stream.nextInTime()
        } else {
          let rest: Etcdserverpb.RangeRequest = request(window, limit: keysLeft)
          (stream, message) = try await streaming.openStream(rest, bytesMax: PageSize.bytesMax)
        }
      } catch {
        if stream == nil { self.streaming = nil }
        needsPage = true
        break
      }
      guard var piece = message?.piece else {
        windows.finish()
        break
      }
      guard piece.keyCount > 0 else { continue }
      // Only the end of the stream ends the range.
      piece.more = true
      piece.count = window.count
      account(for: &piece)
      piece.more = piece.count > piece.keyCount
      return piece
    }
    stream = nil
    return nil
  }

  // MARK: Pages

  private mutating func nextPage() async throws(ClientError) -> Piece? {
    while keysLeft > 0, let window = windows.current {
      size.limit(to: min(pageKeysMax, keysLeft))
      let page: Etcdserverpb.RangeRequest = request(window, limit: size.keys)
      var piece: Piece
      do throws(ClientError) {
        piece = try await source.page(page, bytesMax: size.responseBytesMax)
      } catch {
        guard error.kind == .messageTooLarge, size.keys > 1 else { throw error }
        size.shrink()
        continue
      }
      if template.revision <= 0 { template.revision = piece.revision }
      needsPage = false
      account(for: &piece)
      return piece
    }
    return nil
  }

  /// A failure only leaves the window as it is. If its cause persists, the next page reports it.
  private mutating func divideWindow() async {
    guard streaming == nil, keysLeft > 0 else { return }
    let pageKeys: Int64 = min(size.keys, pageKeysMax)
    let slices: [RangeWindows.Window] = windows.slices(pageKeys: pageKeys)
    guard !slices.isEmpty else { return }
    let requests: [Etcdserverpb.RangeRequest] = slices.map { slice in
      var counting = Etcdserverpb.RangeRequest(key: slice.start, rangeEnd: slice.end)
      counting.revision = template.revision
      counting.serializable = template.serializable
      counting.countOnly = true
      return counting
    }
    windows.divide(into: slices, counts: try? await source.counts(requests), pageKeys: pageKeys)
  }

  /// Moves past a piece of the current window, and makes its `count` and `more` those of the whole range.
  private mutating func account(for piece: inout Piece) {
    piece.count = windows.advance(
      over: piece.keyCount,
      of: piece.count,
      resumingAfter: piece.more ? piece.lastKey : nil
    )
    piece.more = windows.current != nil
    size.adapt(keyCount: piece.keyCount, bytes: piece.contentBytes)
    if keysLeft != .max { keysLeft -= Int64(piece.keyCount) }
  }

  private func request(_ window: RangeWindows.Window, limit: Int64) -> Etcdserverpb.RangeRequest {
    var request: Etcdserverpb.RangeRequest = template
    request.key = window.start
    request.rangeEnd = window.end
    request.limit = limit == .max ? 0 : limit
    return request
  }
}

extension Etcdserverpb.RangeRequest {
  package var hasRevisionFilter: Bool {
    minModRevision != 0 || maxModRevision != 0 || minCreateRevision != 0 || maxCreateRevision != 0
  }
}
