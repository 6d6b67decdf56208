import Dispatch
package import NIOCore
import Synchronization

/// Forward and reverse name resolution. Its calls may block for many seconds.
package protocol HostResolver: Sendable {
  /// The names of an address, by a reverse look-up; none when that fails.
  func names(of address: String) -> [String]
  /// The addresses of a name, four or sixteen bytes each; none when that fails.
  func addresses(of name: String) -> [[UInt8]]
}

/// Whether the DNS names in a member's certificate resolve to the address that it connects from.
///
/// The look-ups run on threads of their own, a limited number at a time, because each is as slow as
/// the name server. Thread-safe.
package final class AddressNameVerifier: Sendable {
  package enum Answer: Hashable, Sendable {
    case match
    case mismatch
    /// Too many others were being looked up.
    case busy
  }

  /// How many certificates are looked up at a time.
  package static let underWayMax = 16
  /// How many names of one certificate are looked up.
  static let namesMax = 32

  private let resolver: any HostResolver
  private let underWay = Atomic(0)

  package init(_ resolver: any HostResolver = SystemResolver()) {
    self.resolver = resolver
  }

  /// Looks the names up and answers on `eventLoop`. After `patience` no further look-up begins.
  package func ask(
    _ names: [String],
    _ address: String,
    patience: TimeAmount,
    on eventLoop: any EventLoop
  ) -> EventLoopFuture<Answer> {
    let count = underWay.add(1, ordering: .relaxed).newValue
    guard count <= Self.underWayMax else {
      underWay.subtract(1, ordering: .relaxed)
      return eventLoop.makeSucceededFuture(.busy)
    }
    let promise = eventLoop.makePromise(of: Answer.self)
    let deadline = NIODeadline.now() + patience
    // A serial queue gets its own thread at once. A concurrent one would block the threads of Swift's tasks.
    DispatchQueue(label: "martlet-names").async {
      let isMatch = self.match(names, address, until: deadline)
      self.underWay.subtract(1, ordering: .relaxed)
      promise.succeed(isMatch ? .match : .mismatch)
    }
    return promise.futureResult
  }

  /// As in etcd: one of the address's names is one of `names` or below one of their wildcards, or
  /// one of `names` has the address. Blocks.
  package func match(_ names: [String], _ address: String, until deadline: NIODeadline) -> Bool {
    let names = names.prefix(Self.namesMax).map { HostNames.withoutRoot($0.lowercased()) }
    let suffixes = names.filter { $0.hasPrefix("*.") }.map { $0.dropFirst() }
    let hosts = names.filter { !$0.hasPrefix("*.") }
    for name in resolver.names(of: address).map({ HostNames.withoutRoot($0.lowercased()) }) {
      if hosts.contains(name) || suffixes.contains(where: { name.hasSuffix($0) }) { return true }
    }
    guard let wanted = HostNames.address(address) else { return false }
    return hosts.contains { host in
      NIODeadline.now() < deadline && resolver.addresses(of: host).contains(wanted)
    }
  }
}
