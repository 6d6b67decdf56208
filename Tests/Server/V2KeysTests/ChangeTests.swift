import MartletProto
import MartletRPCServer
import Testing

@testable import MartletV2Keys

/// What a change does to a node, depending on what is there. These are etcd's rules, tested without
/// a store.
@Suite struct ChangeTests {
  private let path = NodePath(cleaning: "/a/b".utf8)

  private func request(_ body: String, _ method: KeysRequest.Method = .put) throws -> KeysRequest {
    try KeysRequest(method, path: path, form: FormValues(body: Array(body.utf8), query: ""))
  }

  private func node(_ value: String, directory: Bool = false) -> StoredNode {
    let pair = Mvccpb.KeyValue(modRevision: 5, value: Array(value.utf8))
    return StoredNode(pair, path: path, isDirectory: directory)
  }

  private func place(file: StoredNode? = nil, directory: StoredNode? = nil) -> NodeLocation {
    var place = NodeLocation(path: path, revision: 9)
    place.file = file
    place.directory = directory
    return place
  }

  @Test func conditionsSayWhatIsDone() throws {
    for (body, kind) in [
      ("value=1", NodeChange.Kind.set), ("prevExist=false&prevIndex=3", .create),
      ("prevExist=true", .update), ("prevExist=true&prevValue=x", .compareAndSwap),
      ("prevIndex=3", .compareAndSwap),
    ] {
      #expect(NodeChange(try request(body), path: path).kind == kind, "\(body)")
    }
    #expect(NodeChange(try request("", .post), path: path).kind == .create)
  }

  /// A condition that does not hold, or a directory in the place of a file, gives etcd's error.
  @Test(arguments: [
    ("value=1", nil, KeysError.Code.notFile), ("prevExist=false", nil, .exists),
    ("prevExist=true&value=1", nil, .notFile), ("prevValue=x", nil, .notFile),
    ("prevExist=false", "old", .exists), ("prevValue=x", "old", .compareFailed),
    ("prevIndex=4", "old", .compareFailed),
  ])
  func whatIsInTheWayIsNamed(body: String, file: String?, code: KeysError.Code) throws {
    let place =
      file.map { self.place(file: node($0)) } ?? self.place(directory: node("", directory: true))
    let change = NodeChange(try request(body), path: path)
    let error = #expect(throws: KeysError.self) { try change.outcome(at: place) }
    #expect(error?.code == code)
    #expect(error?.index == 9)
  }

  /// A node that replaces another one keeps its `createdIndex`.
  @Test func aSuccessorKeepsWhenTheNodeWasMade() throws {
    let change = NodeChange(try request("prevValue=old&value=new"), path: path)
    let outcome = try change.outcome(at: place(file: node("old")))
    #expect(outcome.record.createdIndex == 5)
    #expect(outcome.record.value == Array("new".utf8))
    let event = outcome.event(at: 10, path: path, outcome.record)
    #expect(event.node.modifiedIndex == 10 && event.node.createdIndex == 5)
    #expect(event.previous?.value == Array("old".utf8))
  }

  /// The error names the first directory of the path that does not exist.
  @Test func aMissingNodeIsNamedByTheFirstThatIsMissing() throws {
    var place = self.place()
    place.missing = path.ancestors
    let change = NodeChange(try request("prevExist=true"), path: path)
    let error = #expect(throws: KeysError.self) { try change.outcome(at: place) }
    #expect(error == KeysError(.keyNotFound, "/a", index: 9))
  }
}
