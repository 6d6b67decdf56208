/// Why a step of a pod has failed, for the operator.
struct PodError: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) {
    self.description = description
  }
}
