/// A safety condition of the store, its leases or its watches that the simulator disables, to show that it finds the consequence. Its `InjectedBug`
/// describes the cases. No other program creates a value, which `InjectionTests` checks.
package enum StoreBug: CaseIterable, Sendable {
  case flushInTwoHalves
  case originsNotStored
  case leaseEarly
  case checkpointsConfused
  case watchRepeat
}
