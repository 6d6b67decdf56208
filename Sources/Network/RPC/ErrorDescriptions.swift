// The messages of this target's errors.

extension Gzip.Failure: CustomStringConvertible {
  package var description: String {
    switch self {
    case .malformed: "the data is not a complete gzip stream"
    case .tooLarge: "the decompressed data exceeds the size limit"
    }
  }
}

extension HTTP1Refusal: CustomStringConvertible {
  package var description: String {
    "the request is rejected with status \(status)" + (reason.isEmpty ? "" : ": \(reason)")
  }
}

extension HTTPClientGone: CustomStringConvertible {
  package var description: String { "the client has closed the connection" }
}
