import FoundationEssentials

/// A text is not JSON, or does not have the fields that its reader expects.
package struct JSONMismatch: Error, CustomStringConvertible {
  package var description: String { "the JSON does not have the expected structure" }

  package init() {}
}

/// Reads small JSON documents into `Decodable` types.
package enum JSONDocument {
  /// The error quotes nothing, because a document may contain secrets.
  package static func decode<Value: Decodable>(
    _ type: Value.Type,
    from bytes: some Sequence<UInt8>
  ) throws(JSONMismatch) -> Value {
    do {
      return try JSONDecoder().decode(type, from: Data(bytes))
    } catch {
      throw JSONMismatch()
    }
  }
}
