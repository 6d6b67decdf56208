import MartletStorage

extension EmbeddedMember {
  /// Configures the allocator of a process that runs only a member. A program that embeds one keeps its own settings.
  package static func configureProcess() {
    Heap.keepFreedMemory()
  }
}
