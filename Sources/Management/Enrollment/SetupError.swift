/// Why `martlet init` or `martlet join` has failed, in sentences for the operator.
package struct SetupError: Error, Hashable, CustomStringConvertible {
  package let description: String

  init(_ description: String) {
    self.description = description
  }
}
