/// A queue into one thread: any thread posts, and the owner takes everything that waits at once. It can also
/// serve a pool of threads, which take one element each.
///
/// A post wakes the owner only when it sleeps, so a busy owner costs its senders no system call.
@usableFromInline
package final class Mailbox<Element: Sendable>: @unchecked Sendable {
  // `condition` guards `elements`, `sleepers` and `isClosed`. The methods are inlinable so that they are specialized.
  @usableFromInline let condition = Condition()
  @usableFromInline var elements: [Element] = []
  @usableFromInline var sleepers = 0
  @usableFromInline var isClosed = false

  package init() {}

  /// Appends an element. Returns false, and drops it, when the owner has closed the mailbox.
  @discardableResult
  @inlinable
  package func post(_ element: consuming Element) -> Bool {
    guard leave(element) else { return false }
    wake()
    return true
  }

  /// Appends an element, but wakes nobody: the caller takes it itself, or calls `wake`. Returns false, and
  /// drops it, when the owner has closed the mailbox.
  @inlinable
  package func leave(_ element: consuming Element) -> Bool {
    condition.lock()
    defer { condition.unlock() }
    guard !isClosed else { return false }
    elements.append(element)
    return true
  }

  /// Wakes the owner if something waits.
  @inlinable
  package func wake() {
    condition.lock()
    let isNeeded = sleepers > 0 && !elements.isEmpty
    condition.unlock()
    // The owner may take this thread's processor at once, and must not find the mutex locked then.
    if isNeeded { condition.signal() }
  }

  /// Sleeps until something waits, at most until `deadline`, and takes nothing.
  @inlinable
  package func waitForElements(until deadline: MonotonicTime) {
    condition.lock()
    defer { condition.unlock() }
    waitUntilFilled(until: deadline)
  }

  /// Takes what waits, if all of it is wanted, and does not sleep. Otherwise takes nothing.
  @inlinable
  package func takeWaiting(
    into taken: inout [Element],
    where isWanted: (Element) -> Bool = { _ in true }
  ) {
    taken.removeAll(keepingCapacity: true)
    condition.lock()
    defer { condition.unlock() }
    if elements.allSatisfy(isWanted) { swap(&taken, &elements) }
  }

  /// Takes all that waits, in the order posted; sleeps while there is nothing, at most until
  /// `deadline`. `taken` is emptied first and its memory is reused for the next elements.
  @inlinable
  package func takeAll(into taken: inout [Element], until deadline: MonotonicTime? = nil) {
    taken.removeAll(keepingCapacity: true)
    condition.lock()
    defer { condition.unlock() }
    waitUntilFilled(until: deadline)
    swap(&taken, &elements)
  }

  @inlinable
  func waitUntilFilled(until deadline: MonotonicTime?) {
    while elements.isEmpty && !isClosed {
      sleepers += 1
      defer { sleepers -= 1 }
      guard condition.wait(until: deadline) else { break }
    }
  }

  /// Takes the oldest element, for mailboxes with several owners; sleeps while there is none.
  /// Returns nil once the mailbox is closed.
  package func takeOne() -> Element? {
    condition.lock()
    defer { condition.unlock() }
    while !isClosed {
      if !elements.isEmpty { return elements.removeFirst() }
      sleepers += 1
      _ = condition.wait(until: nil)
      sleepers -= 1
    }
    return nil
  }

  /// Whether `close` was called.
  package var hasClosed: Bool {
    condition.lock()
    defer { condition.unlock() }
    return isClosed
  }

  /// Refuses all further elements and wakes the owners.
  package func close() {
    condition.lock()
    defer { condition.unlock() }
    isClosed = true
    condition.broadcast()
  }
}
