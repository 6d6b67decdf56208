/// The changes of a key or a range, one by one, from `Client.watch`.
///
///     let watch = try await client.watch(.prefix("config/"))
///     for try await event in watch {
///       print(event.kind, event.keyValue.keyText, event.keyValue.text)
///     }
///
/// No change is lost and none comes twice, also when connections break or members stop: the watch
/// resumes at another member. It ends by throwing `ClientError`: with code `compacted` when it has
/// to resume at a compacted revision (`compactRevision` is the oldest one left: read the range, and
/// watch from there) or finds that a restore has replaced its history, `permissionDenied`, `closed`, or `canceled`.
///
/// A new loop continues after the last event that an earlier one has taken.
///
/// Read by one task at a time: a second one gets `invalidArgument`. A slow reader holds the member
/// back; nothing piles up here. Releasing the watch, or `cancel()`, ends it at the member.
///
/// Creating a watch is a read: it is safe to repeat, and throws the common errors of ``ClientError``.
public struct Watch: AsyncSequence, Sendable {
  public typealias Element = WatchEvent
  public typealias Failure = ClientError

  let reader: WatchReader
  /// The revision of the store when the watch was created. Without a start revision, all later
  /// events are delivered.
  public let revision: Int64

  /// The watch's changes, whole revisions at a time.
  public var batches: Batches { Batches(reader: reader) }

  /// Requests a progress notification. `batches` then delivers a batch without events, after all
  /// events up to its revision.
  ///
  /// A member responds when this watch, and those that share its stream, have caught up. A pending request is
  /// repeated, also when the watch resumes at another member. etcd 3.4.0 to 3.4.24 and 3.5.0 to 3.5.7 do not wait
  /// for the watch to catch up, so events of a reported revision may still follow.
  public func requestProgress() async {
    await reader.session.requestProgress()
  }

  /// Ends the watch with an error if the server ignores progress requests. The client must be permitted to watch `range`.
  package func endIfProgressIsIgnored(probing range: KeyRange) async {
    await reader.session.endIfProgressIsIgnored(probing: range)
  }

  /// Ends the watch: a reader gets `canceled`. Safe to repeat.
  public func cancel() async {
    await reader.session.end(.canceled())
  }

  public func makeAsyncIterator() -> AsyncIterator {
    AsyncIterator(reader: reader)
  }

  public struct AsyncIterator: AsyncIteratorProtocol {
    let reader: WatchReader

    public mutating func next() async throws -> WatchEvent? {
      try await next(isolation: nil)
    }

    public mutating func next(
      isolation actor: isolated (any Actor)?
    ) async throws(ClientError) -> WatchEvent? {
      try await reader.nextEvent()
    }
  }

  /// See `Watch.batches`.
  public struct Batches: AsyncSequence, Sendable {
    public typealias Element = WatchBatch
    public typealias Failure = ClientError

    let reader: WatchReader

    public func makeAsyncIterator() -> AsyncIterator {
      AsyncIterator(reader: reader)
    }

    public struct AsyncIterator: AsyncIteratorProtocol {
      let reader: WatchReader

      public mutating func next() async throws -> WatchBatch? {
        try await next(isolation: nil)
      }

      public mutating func next(
        isolation actor: isolated (any Actor)?
      ) async throws(ClientError) -> WatchBatch? {
        try await reader.nextBatch()
      }
    }
  }
}

extension CallScope {
  func watch(_ range: KeyRange, _ options: WatchOptions) async throws(ClientError) -> Watch {
    let session = WatchSession(self, range, options)
    let revision = try await session.start()
    return Watch(reader: WatchReader(session), revision: revision)
  }
}

extension Client {
  /// Watches a key or a range. Returns when the member has created the watch, which delivers all
  /// later events, or those from `options.startRevision` on.
  public func watch(
    _ range: KeyRange,
    _ options: WatchOptions = WatchOptions()
  ) async throws(ClientError) -> Watch {
    try await scope.watch(range, options)
  }

  /// Watches one key.
  public func watch(
    _ key: some BytesConvertible,
    _ options: WatchOptions = WatchOptions()
  ) async throws(ClientError) -> Watch {
    try await scope.watch(.key(key), options)
  }
}
