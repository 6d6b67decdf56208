/// Identifies a running call on its event loop. It may be passed to other threads as a number. The ID of a
/// call that has ended is recognised, and using it has no effect.
///
/// The low 20 bits are the call's slot, the next 24 its generation; the rest is 0.
@usableFromInline
package struct CallID: Hashable, Sendable {
  @usableFromInline package let rawValue: UInt64

  @inlinable package static var slotBits: UInt64 { 20 }
  @inlinable package static var slotsMax: Int { 1 << 20 }
  @inlinable package static var generationMask: UInt32 { 0xFF_FFFF }

  @inlinable
  package init(rawValue: UInt64) {
    self.rawValue = rawValue
  }

  @inlinable
  package init(slot: Int, generation: UInt32) {
    rawValue = UInt64(generation) << Self.slotBits | UInt64(slot)
  }

  @inlinable
  package var slot: Int { Int(truncatingIfNeeded: rawValue) & (Self.slotsMax - 1) }
  @inlinable
  package var generation: UInt32 { UInt32(truncatingIfNeeded: rawValue >> Self.slotBits) }
}
