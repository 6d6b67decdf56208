// The messages of this target's errors.

extension JSONObject.Mismatch: CustomStringConvertible {
  package var description: String { "the JSON does not have the expected structure" }
}
