import MartletBase
import MartletJSON

/// The value of a proxy's key below the resolver prefix, in the format of etcd's naming package:
/// `{"Op":0,"Addr":"host:port","Metadata":"{\"name\":\"host\"}"}`.
struct Registration: Hashable {
  let address: String
  let name: String

  var text: String {
    let metadata = #"{"name":\#(name.quotedAsJSON)}"#
    return #"{"Op":0,"Addr":\#(address.quotedAsJSON),"Metadata":\#(metadata.quotedAsJSON)}"#
  }
}

extension Registration {
  /// Reads a value that a proxy of Martlet or etcd wrote. The metadata may be a JSON text, as above, or
  /// an object. Returns nil when there is no address.
  init?(reading bytes: [UInt8]) {
    guard let object = try? JSONObject(bytes), let address = try? object.text("Addr") else {
      return nil
    }
    let nested = (try? object.text("Metadata")).flatMap { try? JSONObject(Array($0.utf8)) }
    let metadata = nested ?? (try? object.object("Metadata"))
    self.init(address: address, name: (try? metadata?.text("name")) ?? "")
  }
}

extension String {
  var quotedAsJSON: String {
    var writer = ByteWriter(capacity: utf8.count + 2)
    writer.append(quoted: self)
    return String(decoding: writer.bytes, as: UTF8.self)
  }
}
