#if MARTLET_PACKAGED
package typealias InjectedBug = Omitted

/// Stands for every case of the enum, so that not even their names are compiled. The optimizer removes the code of the bugs.
@dynamicMemberLookup
public enum Omitted {
  case any

  @inlinable public static subscript(dynamicMember _: StaticString) -> Omitted { .any }
  @inlinable public var isOn: Bool { false }
  @inlinable public static var isAnyOn: Bool { false }
}
#else
import Glibc
public import Synchronization

extension InjectedBug {
  /// Whether the simulator has injected this bug on the calling thread.
  @inlinable @inline(__always)
  package var isOn: Bool { Self.wasEverInjected.load(ordering: .relaxed) && isCurrent() }

  package static var isAnyOn: Bool { pthread_getspecific(key) != nil }

  /// Spares all other programs the lookup.
  @usableFromInline static let wasEverInjected = Atomic<Bool>(false)
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    pthread_key_create(&key, nil)
    return key
  }()

  @usableFromInline @inline(never)
  func isCurrent() -> Bool {
    pthread_getspecific(Self.key)?.load(as: InjectedBug.self) == self
  }

  /// Runs `body` with this bug. A simulation stays on its thread, so concurrent ones are not affected.
  package func inject(during body: () throws -> Void) rethrows {
    Self.wasEverInjected.store(true, ordering: .relaxed)
    defer { pthread_setspecific(Self.key, nil) }
    try withUnsafePointer(to: self) { bug in
      pthread_setspecific(Self.key, bug)
      try body()
    }
  }
}
#endif
