/// A value that stays on the simulation's thread, although it is passed to a task or to a sendable closure.
struct Confined<Value>: @unchecked Sendable {
  let value: Value

  init(_ value: Value) {
    self.value = value
  }
}
