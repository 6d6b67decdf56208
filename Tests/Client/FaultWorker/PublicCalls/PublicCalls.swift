import Foundation
import MartletClient

/// The table of the library's public calls, for `test_public_calls.py`. The key `app/data/a` has the value 1 and a lease.
struct PublicCalls {
  /// What a call needs besides the permission to read its keys.
  enum Need: String {
    case write
    /// A standby refuses it.
    case quorum
    case root
  }

  struct WrongResult: Error {}

  let client: Client
  let configuration: ClientConfiguration
  /// Its role has the same name.
  let user: String = ProcessInfo.processInfo.environment["USER"] ?? ""
  let options: RangeOptions
  let data = TypedPrefix<Int>("app/data/")
  let key: String = "app/data/a"
  /// `names`, `all`, `reads` or `serializable-reads`.
  private let selection: String

  init(_ worker: FaultWorker, selection: String) {
    client = worker.client
    configuration = worker.configuration
    options = RangeOptions(isSerializable: selection == "serializable-reads")
    self.selection = selection
  }

  func run() async {
    await reads()
    await watches()
    await writes()
    await coordination()
    await accounts()
    await administration()
    report("finished")
  }

  /// One row. `names` has the calls that `body` makes, separated by spaces.
  func call(_ names: String, _ needs: Need..., body: () async throws -> Void) async {
    guard !(selection.hasSuffix("reads") && needs.contains(.write)) else { return }
    var outcome: String = "succeeded"
    do {
      if selection != "names" { try await body() }
    } catch {
      outcome = "\(error)"
    }
    for name in names.split(separator: " ") { report("call", name, needs.map(\.rawValue), outcome) }
  }

  func expect(_ condition: Bool) throws {
    if !condition { throw WrongResult() }
  }

  @discardableResult
  func first<Items: AsyncSequence>(_ items: Items) async throws -> Items.Element {
    for try await item in items { return item }
    throw WrongResult()
  }

  func stored() async throws -> KeyValue {
    guard let pair = try await client.get(key, options) else { throw WrongResult() }
    return pair
  }

  func newLease() async throws -> LeaseID { try await client.leases.grant(ttl: .seconds(60)).id }
}
