import MartletObjectStore
import MartletReplica

/// A file with a random name, by which members recognize the directory of their backup. The same path leads elsewhere while a
/// share is not mounted, or if each member has it on its own disk. A bucket has no mark, because a lifecycle rule could expire it.
struct TargetMark {
  let number: UInt64

  /// Returns nil for 0.
  init?(_ number: UInt64?) {
    guard let number, number != 0 else { return nil }
    self.number = number
  }

  /// Writes a new mark.
  init(creatingIn store: any ObjectStore) throws {
    number = HistoryID.random().rawValue
    try store.create(
      name,
      text: "Martlet recognizes this directory by this file. Do not delete it.\n"
    )
  }

  private var name: String { "target-\(String(number, radix: 16))" }

  /// Throws `WrongTarget` unless `store` has the mark. It creates no directory.
  func require(in store: any ObjectStore) throws {
    do {
      try store.read(name) { _ in }
    } catch let error as ObjectStoreError where error.kind == .missing {
      throw WrongTarget.lacks("the file \(name)", url: store.url)
    } catch let error as ObjectStoreError where error.kind == .unavailable {
      throw WrongTarget.unreadable(name, error)
    }
  }
}

/// The member's URL does not lead to the cluster's backup.
enum WrongTarget: Error, CustomStringConvertible {
  case lacks(String, url: String)
  case unreadable(String, ObjectStoreError)
  case stale(url: String)

  var description: String {
    switch self {
    case .lacks(let subject, let url):
      "\(url) lacks \(subject): it is not mounted, was emptied, or the members do not share it"
    case .unreadable(let name, let error): "cannot read the file \(name): \(error)"
    case .stale(let url):
      "\(url) lacks the latest changes: the leader does not upload them, or the members do not share it"
    }
  }
}

extension ObjectStore {
  func create(_ name: String, text: String) throws {
    let upload: any ObjectUpload = try create(name)
    try [UInt8](text.utf8).withUnsafeBytes { try upload.write($0) }
    try upload.finish()
  }
}
