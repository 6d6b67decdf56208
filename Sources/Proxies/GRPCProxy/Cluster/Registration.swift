import MartletJSON

/// The value of a proxy's key below the resolver prefix, in the format of etcd's naming package:
/// `{"Op":0,"Addr":"host:port","Metadata":"{\"name\":\"host\"}"}`.
struct Registration: Hashable {
  let address: String
  let name: String

  var text: String {
    let metadata = JSONValue.object([("name", .string(name))]).text(.numericWhiteSpace)
    let json: JSONValue = [
      "Op": .integer(0), "Addr": .string(address), "Metadata": .string(metadata),
    ]
    return json.text(.numericWhiteSpace)
  }
}

extension Registration {
  /// Reads a value that a proxy of Martlet or etcd wrote. The metadata may be a JSON text, as above, or
  /// an object. Returns nil when there is no address.
  init?(reading bytes: [UInt8]) {
    guard let json = try? JSONObject(bytes), let address = try? json.text("Addr") else {
      return nil
    }
    self.address = address
    let embedded = (try? json.text("Metadata")).flatMap { try? JSONObject(Array($0.utf8)) }
    let metadata = embedded ?? (try? json.object("Metadata"))
    name = (try? metadata?.text("name")) ?? ""
  }
}
