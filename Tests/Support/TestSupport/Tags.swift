public import Testing

// `Tests/run` selects tests by these tags; Tests/README.md has the tiers. `swift test` runs all of them.
extension Tag {
  /// Needs root, so it belongs to the system tier.
  @Tag public static var root: Self
  /// Takes too long for the default tier, so it belongs to the system tier.
  @Tag public static var slow: Self
  /// Runs or simulates whole members for seconds. `Tests/run --quick` omits it.
  @Tag public static var cluster: Self
  /// Has the trait `realTime`. These tests mostly wait, so they run beside the others, and also under Thread Sanitizer.
  @Tag public static var timers: Self
  /// Uses several threads, so it also runs under Thread Sanitizer.
  @Tag public static var threads: Self
}
