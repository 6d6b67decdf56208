/// The address of an `ObjectStore`: `file:///DIR` or `s3://BUCKET/PREFIX`.
package struct ObjectStoreURL: Hashable, Sendable, CustomStringConvertible {
  /// The URL without a slash at the end.
  package let description: String

  /// Checks the syntax only.
  package init(_ text: String) throws(ObjectStoreError) {
    guard text.hasPrefix("file:///") else {
      throw ObjectStoreError(.configuration, "the URL must begin with file:///")
    }
    var text = text
    while text.count > 8, text.hasSuffix("/") { text.removeLast() }
    description = text
  }

  /// Makes the store, without any request to it. `environment` looks up the `AWS_*` variables.
  package func open(environment: (String) -> String?) throws(ObjectStoreError) -> any ObjectStore {
    throw ObjectStoreError(.configuration, "\(self): unsupported URL")
  }
}
