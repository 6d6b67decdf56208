import MartletFlags
import MartletRPC
import MartletRPCServer

/// A request below `/v2/keys`, understood.
struct KeysRequest: Sendable {
  enum Method: String, Sendable {
    case get = "GET"
    case head = "HEAD"
    case put = "PUT"
    case post = "POST"
    case delete = "DELETE"
  }

  var method: Method
  var path: NodePath
  var value: [UInt8] = []
  var isDirectory = false
  var isRecursive = false
  var isQuorum = false
  var waits = false
  var streams = false
  var waitIndex: UInt64 = 0
  /// Empty for none.
  var previousValue: [UInt8] = []
  /// 0 for none.
  var previousIndex: UInt64 = 0
  var previousExists: Bool?
  /// Seconds.
  var timeToLive: UInt64?
  var isRefresh = false
  var leavesOutNodes = false

  /// Whether the previous state of the node is a condition.
  var compares: Bool { previousIndex > 0 || !previousValue.isEmpty }

  var writes: Bool { method != .get && method != .head }

  /// As in etcd, a read that a quorum is asked for does not wait.
  var isWatch: Bool { waits && !isQuorum }

  /// Throws the error that etcd answers; of several, the same one.
  init(_ method: Method, path: NodePath, form: FormValues) throws(KeysError) {
    if let fault = form.fault { throw KeysError(.invalidForm, fault) }
    // A POST creates a child of the node that it names.
    guard path.depth + (method == .post ? 1 : 0) < NodePath.depthMax else {
      throw KeysError(.invalidField, "the path has \(NodePath.depthMax) or more components")
    }
    self.method = method
    self.path = path
    previousIndex = try Self.index("prevIndex", form)
    waitIndex = try Self.index("waitIndex", form)
    isRecursive = try Self.flag("recursive", form)
    // Only validated: directories are always sorted.
    _ = try Self.flag("sorted", form)
    waits = try Self.flag("wait", form)
    isDirectory = try Self.flag("dir", form)
    isQuorum = try Self.flag("quorum", form)
    streams = try Self.flag("stream", form)
    if waits, method != .get {
      throw KeysError(.invalidField, #""wait" can only be used with GET requests"#)
    }
    if let text = form["prevValue"] {
      guard !text.isEmpty else {
        throw KeysError(.previousValueRequired, #""prevValue" cannot be empty"#)
      }
      previousValue = text
    }
    leavesOutNodes = try Self.flag("noValueOnSuccess", form)
    if let text = form["ttl"], !text.isEmpty {
      guard let seconds = Self.integer(text) else {
        throw KeysError(.ttlNotNumber, #"invalid value for "ttl""#)
      }
      timeToLive = seconds
    }
    if let text = form["prevExist"] {
      guard let exists = Self.boolean(text) else {
        throw KeysError(.invalidField, "invalid value for prevExist")
      }
      previousExists = exists
    }
    value = form["value"] ?? []
    try takeRefresh(form)
  }

  private mutating func takeRefresh(_ form: FormValues) throws(KeysError) {
    guard let text = form["refresh"] else { return }
    guard let isRefresh = Self.boolean(text) else {
      throw KeysError(.invalidField, "invalid value for refresh")
    }
    self.isRefresh = isRefresh
    guard isRefresh else { return }
    guard value.isEmpty else {
      throw KeysError(.refreshValue, "A value was provided on a refresh")
    }
    guard timeToLive != nil else { throw KeysError(.refreshTTLRequired, "No TTL value set") }
  }

  private static func index(_ name: String, _ form: FormValues) throws(KeysError) -> UInt64 {
    guard let text = form[name] else { return 0 }
    guard let index = integer(text) else {
      throw KeysError(.indexNotNumber, "invalid value for \"\(name)\"")
    }
    return index
  }

  private static func flag(_ name: String, _ form: FormValues) throws(KeysError) -> Bool {
    guard let text = form[name] else { return false }
    guard let flag = boolean(text) else {
      throw KeysError(.invalidField, "invalid value for \"\(name)\"")
    }
    return flag
  }

  /// Decimal digits alone, as Go's `ParseUint` wants them.
  private static func integer(_ text: [UInt8]) -> UInt64? {
    guard !text.isEmpty, text.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
    return UInt64(String(decoding: text, as: UTF8.self))
  }

  /// The words of Go's `ParseBool`.
  private static func boolean(_ text: [UInt8]) -> Bool? {
    GoValue.bool(String(decoding: text, as: UTF8.self))
  }
}
