/// One instance of a service, as Go's `naming/endpoints` and etcd's gRPC resolver store it.
public struct ServiceInstance: Hashable, Sendable, Codable {
  public var address: String
  /// Go allows any JSON value here. Others than strings are nil, and can be decoded from the entry's `keyValue`.
  public var metadata: String?

  public init(address: String, metadata: String? = nil) {
    self.address = address
    self.metadata = metadata
  }

  /// The keys of a service's instances: `SERVICE/ADDRESS`.
  public static func prefix(of service: String) -> TypedPrefix<ServiceInstance> {
    TypedPrefix(service.hasSuffix("/") ? service : service + "/")
  }

  private enum CodingKeys: String, CodingKey {
    case operation = "Op"
    case address = "Addr"
    case metadata = "Metadata"
  }

  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    address = try fields.decode(String.self, forKey: .address)
    metadata = try? fields.decode(String.self, forKey: .metadata)
  }

  public func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    // Go's `Add`. A removal is the deletion of the key.
    try fields.encode(0, forKey: .operation)
    try fields.encode(address, forKey: .address)
    try fields.encode(metadata, forKey: .metadata)
  }
}
