import Glibc

/// A queue into one thread: any thread posts, and the owner takes everything that waits at once. It can also
/// serve a pool of threads, which take one element each.
///
/// A post wakes the owner only when it sleeps, so a busy owner costs its senders no system call.
package final class Mailbox<Element: Sendable>: @unchecked Sendable {
  // `elements`, `sleepers` and `isClosed` are guarded by `mutex`.
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
  private var elements: [Element] = []
  private var sleepers = 0
  private var isClosed = false

  package init() {
    pthread_mutex_init(mutex, nil)
    var attributes = pthread_condattr_t()
    pthread_condattr_init(&attributes)
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
    pthread_cond_init(condition, &attributes)
    pthread_condattr_destroy(&attributes)
  }

  deinit {
    pthread_cond_destroy(condition)
    pthread_mutex_destroy(mutex)
    condition.deallocate()
    mutex.deallocate()
  }

  /// Appends an element. Returns false, and drops it, when the owner has closed the mailbox.
  @discardableResult
  package func post(_ element: consuming Element) -> Bool {
    guard leave(element) else { return false }
    wake()
    return true
  }

  /// Appends an element, but wakes nobody: the caller takes it itself, or calls `wake`. Returns false, and
  /// drops it, when the owner has closed the mailbox.
  package func leave(_ element: consuming Element) -> Bool {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    guard !isClosed else { return false }
    elements.append(element)
    return true
  }

  /// Wakes the owner if something waits.
  package func wake() {
    pthread_mutex_lock(mutex)
    let isNeeded = sleepers > 0 && !elements.isEmpty
    pthread_mutex_unlock(mutex)
    // The owner may take this thread's processor at once, and must not find the mutex locked then.
    if isNeeded { pthread_cond_signal(condition) }
  }

  /// Sleeps until something waits, at most until `deadline`, and takes nothing.
  package func waitForElements(until deadline: MonotonicTime) {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    waitUntilFilled(until: deadline)
  }

  /// Takes what waits, if all of it is wanted, and does not sleep. Otherwise takes nothing.
  package func takeWaiting(
    into taken: inout [Element],
    where isWanted: (Element) -> Bool = { _ in true }
  ) {
    taken.removeAll(keepingCapacity: true)
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    if elements.allSatisfy(isWanted) { swap(&taken, &elements) }
  }

  /// Takes all that waits, in the order posted; sleeps while there is nothing, at most until
  /// `deadline`. `taken` is emptied first and its memory is reused for the next elements.
  package func takeAll(into taken: inout [Element], until deadline: MonotonicTime? = nil) {
    taken.removeAll(keepingCapacity: true)
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    waitUntilFilled(until: deadline)
    swap(&taken, &elements)
  }

  private func waitUntilFilled(until deadline: MonotonicTime?) {
    while elements.isEmpty && !isClosed {
      sleepers += 1
      defer { sleepers -= 1 }
      if let deadline {
        var limit = deadline.timespec
        if pthread_cond_timedwait(condition, mutex, &limit) == ETIMEDOUT { break }
      } else {
        pthread_cond_wait(condition, mutex)
      }
    }
  }

  /// Takes the oldest element, for mailboxes with several owners; sleeps while there is none.
  /// Returns nil once the mailbox is closed.
  package func takeOne() -> Element? {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    while !isClosed {
      if !elements.isEmpty { return elements.removeFirst() }
      sleepers += 1
      pthread_cond_wait(condition, mutex)
      sleepers -= 1
    }
    return nil
  }

  /// Whether `close` was called.
  package var hasClosed: Bool {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    return isClosed
  }

  /// Refuses all further elements and wakes the owners.
  package func close() {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    isClosed = true
    pthread_cond_broadcast(condition)
  }
}
