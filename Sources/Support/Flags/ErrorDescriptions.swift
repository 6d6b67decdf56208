// The messages of this target's errors.

extension FlagReader.Failure: CustomStringConvertible {
  package var description: String {
    switch self {
    case .badSyntax(let argument): "bad flag syntax: \(argument)"
    case .unknown(let name): "unknown flag: \(name)"
    case .needsArgument(let name): "flag needs an argument: \(name)"
    }
  }
}
