import MartletBase
import MartletJSON
import MartletRPC

/// A change or a read of a node: the body of a response, and the event that watchers receive.
struct KeysEvent: Sendable {
  enum Action: String, Sendable {
    case get = "get"
    case set = "set"
    case create = "create"
    case update = "update"
    case compareAndSwap = "compareAndSwap"
    case delete = "delete"
    case compareAndDelete = "compareAndDelete"
    case expire = "expire"
  }

  var action: Action
  var node: Node
  var previous: Node?
  /// The index at which it happened; of a read, the store's.
  var index: Int64
  /// A long listing's share of the `ListBudget`; nil for all other events.
  var share: ListBudget.Share?

  /// Whether there was no such node before.
  var isCreation: Bool { action == .create || (action == .set && previous == nil) }

  /// The event as a line of JSON. With `leavesOutNodes` an event that put a value has nothing but the action.
  func json(leavesOutNodes: Bool = false) -> [UInt8] {
    let now = SystemTime.wallNanoseconds
    var writer = ByteWriter(capacity: 512)
    writer.append(text: #"{"action":"#)
    writer.append(quoted: action.rawValue)
    let isBare =
      leavesOutNodes && [.set, .create, .update, .compareAndSwap].contains(action)
    if !isBare {
      writer.append(text: #","node":"#)
      node.append(to: &writer, now: now)
      if let previous {
        writer.append(text: #","prevNode":"#)
        previous.append(to: &writer, now: now)
      }
    }
    writer.append(text: "}\n")
    return [UInt8](writer.bytes)
  }
}

extension KeysEvent.Action {
  /// Nil for records that are no event.
  init?(_ action: NodeRecord.Action) {
    switch action {
    case .set: self = .set
    case .create: self = .create
    case .update: self = .update
    case .compareAndSwap: self = .compareAndSwap
    case .none: return nil
    }
  }
}
