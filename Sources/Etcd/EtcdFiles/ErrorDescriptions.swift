// The messages of this target's errors.

extension EtcdLog.Refusal: CustomStringConvertible {
  var description: String { reason }
}
