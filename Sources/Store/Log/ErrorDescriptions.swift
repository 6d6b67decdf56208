// The messages of this target's errors.

extension FileError: CustomStringConvertible {
  package var description: String { LogError(self).description }
}
