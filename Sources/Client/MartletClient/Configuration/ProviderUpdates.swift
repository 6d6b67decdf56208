#if ConfigurationSupport
/// An element for a cache's current content, and another whenever its `version` has changed. Only cancellation ends it,
/// because a reader combines it with the updates of other providers.
struct ProviderUpdates<Version: Equatable & Sendable, Element>: AsyncSequence,
  AsyncIteratorProtocol, Sendable
{
  typealias Failure = Never

  let cache: TypedCache<[UInt8]>
  var delivered: Version?
  let version: @Sendable (TypedCache<[UInt8]>.State) -> Version
  let element: @Sendable (TypedSnapshot<[UInt8]>) -> Element

  func makeAsyncIterator() -> Self { self }

  mutating func next() async -> Element? {
    let found: (Version, TypedSnapshot<[UInt8]>)? = try? await cache.state.wait {
      [version, delivered] state in
      let current = version(state)
      return current == delivered ? nil : .success((current, state.content))
    }
    guard let (current, content) = found else { return nil }
    delivered = current
    return element(content)
  }
}
#endif
