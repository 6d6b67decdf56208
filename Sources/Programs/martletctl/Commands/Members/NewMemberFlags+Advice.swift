import MartletHealth

extension NewMemberFlags {
  /// Names the flags on the standard error. On the standard output they could conflict with those of a script that
  /// evaluates it.
  func printAdvice() {
    guard !arguments.isEmpty else { return printRequirements() }
    Streams.warn("To protect it like the other members, start the new member with these flags too:")
    Streams.warn(" \(arguments)")
    printRequirements()
  }

  func printRequirements() {
    for line in requirements { Streams.warn(line) }
  }
}
