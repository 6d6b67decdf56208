package import NIOCore
package import NIOPosix
import Synchronization

extension ClientBootstrap {
  /// A bootstrap for one connection, which resolves its host by `NameLookup`. SwiftNIO's own resolver has one queue per
  /// event loop, in which even IP addresses wait behind a slow name.
  package static func dialing(
    on eventLoop: any EventLoop,
    rotation: AddressRotation? = nil
  ) -> ClientBootstrap {
    ClientBootstrap(group: eventLoop).resolver(DialResolver(eventLoop, rotation))
  }
}

/// Answers both queries of one connection attempt from one lookup.
private final class DialResolver: Resolver, Sendable {
  private struct Query {
    let family: NIOBSDSocket.ProtocolFamily
    let promise: EventLoopPromise<[SocketAddress]>
  }

  private let eventLoop: any EventLoop
  private let queries = Mutex<[Query]>([])
  private let rotation: AddressRotation?

  init(_ eventLoop: any EventLoop, _ rotation: AddressRotation?) {
    self.rotation = rotation
    self.eventLoop = eventLoop
  }

  func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
    add(.inet6, host, port)
  }

  func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
    add(.inet, host, port)
  }

  func cancelQueries() {
    finish(.failure(NameLookup.Failure(description: "the name lookup timed out")))
  }

  private func add(
    _ family: NIOBSDSocket.ProtocolFamily,
    _ host: String,
    _ port: Int
  ) -> EventLoopFuture<[SocketAddress]> {
    let promise = eventLoop.makePromise(of: [SocketAddress].self)
    let hasBoth: Bool = queries.withLock { queries in
      queries.append(Query(family: family, promise: promise))
      return queries.count == 2
    }
    if hasBoth { NameLookup.resolve(host, port: port) { self.finish($0) } }
    return promise.futureResult
  }

  private func finish(_ outcome: NameLookup.Outcome) {
    let open = queries.withLock { exchange(&$0, with: []) }
    guard !open.isEmpty else { return }
    let ordered: [SocketAddress]? = (try? outcome.get()).flatMap { rotation?.ordered($0) }
    eventLoop.execute {
      for query in open {
        switch outcome {
        case .success(let all):
          // SwiftNIO always begins with the results for IPv6, so an order of our own must be one result.
          let whole: [SocketAddress]? = ordered.map { query.family == .inet6 ? $0 : [] }
          query.promise.succeed(whole ?? all.filter { $0.protocol == query.family })
        case .failure(let error): query.promise.fail(error)
        }
      }
    }
  }
}
