import MartletBase
import MartletProto
import MartletRPC
import Synchronization

/// Delivers node events to all v2 watchers of a member, from a single watch of the store.
/// Thread-safe.
///
/// The watch begins with the first watcher and ends some time after the last.
final class EventHub: Sendable {
  fileprivate struct Entry {
    let watcher: KeysWatcher
    /// The watcher has the events before this index, or does not want them.
    let firstIndex: Int64
  }

  fileprivate struct State {
    var history: EventHistory
    /// By the paths that they watch.
    var watchers: [PathPrefix: [ObjectIdentifier: Entry]] = [:]
    var watcherCount = 0
    /// How many nodes have expired while the store was watched.
    var expirationCount = 0
    /// Reads the store's watch; nil when there is none.
    var reading: Task<Void, Never>?
    /// The total number of watchers that have been added.
    var arrivals = 0
    /// Whether a task is scheduled to end the store's watch once it is unused.
    var isEndPlanned = false
  }

  let calls: StoreCalls
  private let state: Mutex<State>

  private let isReviewPlanned = Atomic<Bool>(false)

  private static let idleTime = Duration.seconds(60)
  private static let retryTime = Duration.milliseconds(100)

  init(_ calls: StoreCalls) {
    self.calls = calls
    state = Mutex(State(history: EventHistory(after: 0, memory: calls.host.memory)))
    calls.host.observeAuth { [weak self] in self?.planReview() }
  }

  deinit {
    state.withLock { $0.reading?.cancel() }
  }

  var expirationCount: Int { state.withLock { $0.expirationCount } }
  var watcherCount: Int { state.withLock { $0.watcherCount } }

  /// Subscribes a watcher to all events from an index on: those in the history, and future ones.
  /// `storeIndex` is the store's index, read before the call. Returns false, without effect, when
  /// the first index precedes the history.
  func enter(_ watcher: KeysWatcher, from index: Int64, storeIndex: Int64) -> Bool {
    state.withLock { state in
      if state.reading == nil {
        state.history.restart(after: storeIndex)
        state.reading = Task { [weak self, calls] in
          await Self.read(calls, from: storeIndex + 1) { [weak self] in self }
        }
      }
      guard index >= state.history.firstIndex else { return false }
      state.arrivals += 1
      for event in state.history.events(from: index)
      where event.concerns(watcher.path, isRecursive: watcher.isRecursive) {
        if !watcher.take(event.json) { return true }
      }
      state.watchers[PathPrefix(watcher.path), default: [:]][ObjectIdentifier(watcher)] =
        Entry(watcher: watcher, firstIndex: index)
      state.watcherCount += 1
      return true
    }
  }

  func leave(_ watcher: KeysWatcher) {
    let isLast = state.withLock { state in
      state.remove(watcher)
      guard state.watcherCount == 0, state.reading != nil, !state.isEndPlanned else { return false }
      state.isEndPlanned = true
      return true
    }
    guard isLast else { return }
    Task { [weak self] in
      var arrivals: Int?
      repeat {
        arrivals = self?.state.withLock { $0.arrivals }
        try? await Task.sleep(for: Self.idleTime)
      } while self?.end(ifNobodyCameSince: arrivals) == false
    }
  }

  /// Ends the store's watch if there is no watcher and none was added since `arrivals` was read.
  /// Returns false when some were added and removed meanwhile, so that the caller must wait again.
  /// If there are watchers, the last one to leave schedules the end again.
  private func end(ifNobodyCameSince arrivals: Int?) -> Bool {
    state.withLock { state in
      guard state.watcherCount > 0 || state.arrivals == arrivals else { return false }
      state.isEndPlanned = false
      if state.watcherCount == 0 {
        state.reading?.cancel()
        state.reading = nil
      }
      return true
    }
  }

  /// Ends the watchers that have lost their permission, without waiting for their next event.
  private func planReview() {
    guard !isReviewPlanned.exchange(true, ordering: .sequentiallyConsistent) else { return }
    Task {
      isReviewPlanned.store(false, ordering: .sequentiallyConsistent)
      let watchers = state.withLock { $0.watchers.values.flatMap { $0.values.map(\.watcher) } }
      for watcher in watchers where !watcher.isPermitted { watcher.end() }
    }
  }

  // MARK: Events

  /// Reads the store's events until the task is cancelled or the hub is gone.
  private static func read(
    _ calls: StoreCalls,
    from first: Int64,
    _ hub: @Sendable () -> EventHub?
  ) async {
    var next = first
    while !Task.isCancelled {
      do {
        let call = try await calls.watch(from: next)
        var assembler = RevisionAssembler(
          calls.layout,
          bytesMax: calls.host.memory.v2RevisionBytesMax
        )
        for try await response in call.responses {
          guard let hub = hub(), !Task.isCancelled else { return }
          if response.canceled {
            // Compacted events are no longer available to any watcher.
            next = max(next, response.compactRevision)
            hub.endWatchersForGap(at: next - 1)
            break
          }
          for revision in assembler.take(response) {
            hub.take(revision)
            next = revision.index + 1
          }
        }
      } catch {
        // Unless the member is stopping, the watch resumes at the same revision.
      }
      if calls.host.isStopping || calls.host.isLagging { hub()?.endWatchersForGap(at: next - 1) }
      if calls.host.isStopping { return }
      try? await Task.sleep(for: retryTime)
    }
  }

  private func take(_ revision: RevisionAssembler.Revision) {
    guard let events = revision.events else { return endWatchersForGap(at: revision.index) }
    state.withLock { state in
      // A cancelled watch may still deliver events that its successor also delivers.
      guard revision.index > state.history.lastIndex else { return }
      for event in events { state.tell(event) }
      state.history.reach(revision.index)
    }
  }

  /// Ends all watchers, because events up to an index are missing: their clients have to ask again.
  private func endWatchersForGap(at index: Int64) {
    let lost = state.withLock { state in
      let watchers = state.watchers.values.flatMap { $0.values.map(\.watcher) }
      state.watchers = [:]
      state.watcherCount = 0
      state.history.restart(after: index)
      return watchers
    }
    for watcher in lost { watcher.end() }
  }
}

extension EventHub.State {
  fileprivate mutating func tell(_ event: NodeEvent) {
    if event.isComplete {
      history.append(event)
    } else {
      // Clients that ask for this index are sent to the store, which reports that it is compacted.
      history.restart(after: event.event.index)
    }
    if event.event.action == .expire { expirationCount += 1 }
    let node = event.event.node.path
    let removed: [NodePath] =
      event.removed
      ?? Array(watchers.keys.lazy.map { NodePath($0) }.filter { $0 != node && node.contains($0) })
    for path in [node] + removed { tell(event, at: PathPrefix(path)) { _ in true } }
    for ancestor in node.notifiedAncestors { tell(event, at: ancestor, if: \.isRecursive) }
  }

  private mutating func tell(
    _ event: NodeEvent,
    at path: PathPrefix,
    if wants: (KeysWatcher) -> Bool
  ) {
    guard let there = watchers[path] else { return }
    for entry in there.values
    where wants(entry.watcher) && event.event.index >= entry.firstIndex {
      if !event.isComplete { entry.watcher.end() }
      if !entry.watcher.take(event.json) { remove(entry.watcher) }
    }
  }

  fileprivate mutating func remove(_ watcher: KeysWatcher) {
    let path = PathPrefix(watcher.path)
    guard watchers[path]?.removeValue(forKey: ObjectIdentifier(watcher)) != nil else { return }
    if watchers[path]?.isEmpty == true { watchers[path] = nil }
    watcherCount -= 1
  }
}
