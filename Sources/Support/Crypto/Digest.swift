import CMartletLibcrypto

/// The hash of bytes that are added in parts. A copy goes on by itself.
package struct Digest: Sendable {
  package enum Algorithm: Sendable {
    /// Only for what others have defined by it: it can be forged.
    case sha1
    case sha256

    package var byteCount: Int { self == .sha1 ? 20 : 32 }

    fileprivate var implementation: OpaquePointer? { self == .sha1 ? EVP_sha1() : EVP_sha256() }
  }

  /// libcrypto's state. It is written to only by the one `Digest` that refers to it.
  private final class State: @unchecked Sendable {
    let context: OpaquePointer

    init() {
      guard let context = EVP_MD_CTX_new() else { preconditionFailure("out of memory") }
      self.context = context
    }

    convenience init(copying other: State) {
      self.init()
      let isCopied = EVP_MD_CTX_copy_ex(context, other.context) == 1
      precondition(isCopied, "libcrypto does not copy a hash")
    }

    deinit { EVP_MD_CTX_free(context) }
  }

  private let algorithm: Algorithm
  private var state = State()

  package init(_ algorithm: Algorithm) {
    self.algorithm = algorithm
    let isReady = EVP_DigestInit_ex(state.context, algorithm.implementation, nil) == 1
    precondition(isReady, "libcrypto does not offer \(algorithm)")
  }

  package mutating func add(_ bytes: UnsafeRawBufferPointer) {
    if !isKnownUniquelyReferenced(&state) { state = State(copying: state) }
    let isAdded = EVP_DigestUpdate(state.context, bytes.baseAddress, bytes.count) == 1
    precondition(isAdded, "libcrypto does not hash \(bytes.count) bytes")
  }

  /// The hash of all bytes that were added.
  package var value: [UInt8] {
    // Asking for the hash ends the state.
    let last = State(copying: state)
    return [UInt8](unsafeUninitializedCapacity: algorithm.byteCount) { buffer, count in
      let isDone = EVP_DigestFinal_ex(last.context, buffer.baseAddress, nil) == 1
      precondition(isDone, "libcrypto does not finish a hash")
      count = algorithm.byteCount
    }
  }

  /// The hash of `bytes`.
  package static func of(_ bytes: [UInt8], _ algorithm: Algorithm) -> [UInt8] {
    var digest = Digest(algorithm)
    bytes.withUnsafeBytes { digest.add($0) }
    return digest.value
  }
}
