/// Records of one kind in one growing piece of memory. A record is identified by its *place*, an index that
/// does not change. Free places are reused, beginning with the last one that was freed.
struct Slab<Element: BitwiseCopyable>: ~Copyable {
  private var base: UnsafeMutablePointer<Element>
  private var capacity: Int
  private var free: [Int32] = []
  /// How many places have ever been in use.
  private(set) var used = 0

  private static var capacityInitial: Int { 16 }

  init() {
    capacity = Self.capacityInitial
    base = .allocate(capacity: capacity)
  }

  deinit {
    base.deallocate()
  }

  /// How many records there are.
  var count: Int { used - free.count }

  @inline(__always)
  subscript(slot: Int32) -> Element {
    unsafeAddress { UnsafePointer(base + Int(slot)) }
    nonmutating unsafeMutableAddress { base + Int(slot) }
  }

  /// Valid until the next insertion or removal.
  @inline(__always)
  func address(of slot: Int32) -> UnsafeMutablePointer<Element> { base + Int(slot) }

  mutating func insert(_ element: Element) -> Int32 {
    if let slot = free.popLast() {
      (base + Int(slot)).initialize(to: element)
      return slot
    }
    if used == capacity { grow() }
    (base + used).initialize(to: element)
    used += 1
    return Int32(used - 1)
  }

  mutating func remove(_ slot: Int32) {
    free.append(slot)
    guard free.count == used else { return }
    // No record is left, so the memory that many records may have needed is released.
    base.deallocate()
    capacity = Self.capacityInitial
    base = .allocate(capacity: capacity)
    used = 0
    free = []
  }

  private mutating func grow() {
    let bigger = UnsafeMutablePointer<Element>.allocate(capacity: capacity * 2)
    bigger.moveInitialize(from: base, count: used)
    base.deallocate()
    base = bigger
    capacity *= 2
  }
}

/// The slot that means none, at the end of a list or in an empty tree.
let noIndex: Int32 = -1
