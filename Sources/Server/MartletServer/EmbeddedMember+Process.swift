import MartletBase
import MartletConfiguration
import MartletStorage
import Synchronization

extension EmbeddedMember {
  fileprivate static let ownsProcess = Atomic<Bool>(false)

  /// Configures the memory of a process that runs only a member. A program that embeds one keeps its own settings.
  package static func configureProcess(memoryLimitBytes: Int) {
    ownsProcess.store(true, ordering: .relaxed)
    Heap.keepFreedMemory(MemoryPlan(.read(), statedBytes: memoryLimitBytes))
  }

  /// Call it before the first thread starts, whose stack would get a huge page.
  package static func disableHugePages() {
    Heap.disableHugePages()
  }
}

extension ResolvedConfiguration {
  /// Makes the plan for a start of the member.
  mutating func planMemory() {
    let ownsProcess: Bool = EmbeddedMember.ownsProcess.load(ordering: .relaxed)
    use(MemoryPlan(.read(), statedBytes: source.memoryLimitBytes, isEmbedded: !ownsProcess))
    guard ownsProcess else { return }
    Heap.keepFreedMemory(source.memory)
    // The last run in this process may have had more memory.
    Heap.shrink()
  }
}
