/// What a member knows about the memory of another one.
package struct PeerMemory: Equatable, Sendable {
  let allowance: MemoryAllowance
  /// Whether it raises NOSPACE when its memory is full. Release 0.6.0 does not.
  let rejectsGrowth: Bool

  package init(_ allowance: MemoryAllowance, rejectsGrowth: Bool) {
    self.allowance = allowance
    self.rejectsGrowth = rejectsGrowth
  }
}
