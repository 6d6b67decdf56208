package import MartletReplica

// The messages of this target's errors.

extension RequestError: CustomStringConvertible {
  package var description: String { codeAndText.1 }
}

extension SignedTokens.Failure: CustomStringConvertible {
  var description: String {
    switch self {
    case .verifyOnly: "tokens cannot be signed, because --auth-token has only a public key"
    case .signing(let reason): "signing a token failed: \(reason)"
    }
  }
}

extension RecipeError: CustomStringConvertible {
  var description: String { text }
}

extension SmallFile.Failure: CustomStringConvertible {
  var description: String { reason }
}

extension ServerFlag.Mismatch: CustomStringConvertible {
  var description: String { "expected \(expected)" }
}

extension LogFile.OpenFailure: CustomStringConvertible {
  var description: String { reason }
}
