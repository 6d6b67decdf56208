import Glibc
package import Testing

/// Whether the code under test is optimized, and runs without an emulator.
package var isAtFullSpeed: Bool {
  #if DEBUG
  false
  #else
  getenv("MARTLET_EMULATED") == nil
  #endif
}

extension Trait where Self == ConditionTrait {
  /// For a test that would take more than a few seconds in a debug build.
  package static var optimizedBuild: Self {
    .enabled(if: isAtFullSpeed, "needs an optimized build")
  }
}
