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

extension Registration: Decodable {
  private enum CodingKeys: String, CodingKey {
    case address = "Addr"
    case metadata = "Metadata"
  }

  private struct Metadata: Decodable {
    let name: String
  }

  /// Reads a value that a proxy of Martlet or etcd wrote. The metadata may be a JSON text, as above, or an object.
  init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    address = try fields.decode(String.self, forKey: .address)
    let embedded: Metadata? = try? JSONDocument.decode(
      Metadata.self,
      from: fields.decode(String.self, forKey: .metadata).utf8
    )
    name = (embedded ?? (try? fields.decode(Metadata.self, forKey: .metadata)))?.name ?? ""
  }
}
