import MartletRaft
package import MartletThreads
import Synchronization

/// Whether a member's data may be served. Thread-safe.
package final class IntegrityStatus: Sendable {
  private struct State {
    var damage: Damage?
    var stateForRepair: RepairState?
    var isRepairing: Bool
  }

  private let state: Mutex<State>
  private let withheld: Atomic<Bool>
  private let fatal: FailureLatch

  /// Damage ends this run of the member through `fatal`.
  package init(isRepairing: Bool = false, fatal: FailureLatch = FailureLatch()) {
    state = Mutex(State(isRepairing: isRepairing))
    withheld = Atomic(isRepairing)
    self.fatal = fatal
  }

  /// Whether clients must be rejected, because the data is damaged or not yet complete again.
  @inline(__always)
  package var isWithheld: Bool { withheld.load(ordering: .acquiring) }

  /// The first damage that was found since the member opened its files.
  package var damage: Damage? { state.withLock { $0.damage } }

  /// The votes and acknowledgements of the replica, once it has stopped for a repair.
  var stateForRepair: RepairState? {
    get { state.withLock { $0.stateForRepair } }
    set { state.withLock { $0.stateForRepair = newValue } }
  }

  /// Whether the member began with empty files, and does not serve clients yet.
  package var isRepairing: Bool { state.withLock { $0.isRepairing } }

  /// Stops serving at once. It does not block, so the caller may hold the store's locks.
  package func report(_ damage: Damage) {
    state.withLock { state in
      if state.damage == nil { state.damage = damage }
      withheld.store(true, ordering: .releasing)
    }
    fatal.fail(damage.description)
  }

  /// Serves clients again, unless there is new damage.
  package func endRepair() {
    state.withLock { state in
      state.isRepairing = false
      withheld.store(state.damage != nil, ordering: .releasing)
    }
  }
}
