import NIOCore
import NIOSSL
import Synchronization

/// Keeps a client's credentials away from servers that they are not meant for. A server whose certificate names one
/// of the client's own authorities as its issuer is verified by them, and gets the client's certificate. Any other
/// is treated as by a client without settings.
struct OtherServers: Sendable {
  /// Trusts the system's authorities.
  let verifier: ChainVerifier
  private let ownAuthorities: Set<ArraySlice<UInt8>>

  private final class Finding: Sendable {
    let isOwnServer = Atomic(false)
  }

  init(than authorities: [NIOSSLCertificate], _ names: ClientTLSNames) {
    verifier = ChainVerifier(nil, for: .server, names: names)
    ownAuthorities = Set(authorities.compactMap { try? CertificateFields($0).subject.bytes })
  }

  /// The context and the verification for one connection. The library asks for the client's certificate only after
  /// the server's has been verified.
  func handshake(
    _ context: NIOSSLContext,
    own: @escaping NIOSSLCustomVerificationCallback,
    other: @escaping NIOSSLCustomVerificationCallback
  ) throws -> (context: NIOSSLContext, verify: NIOSSLCustomVerificationCallback) {
    let finding = Finding()
    var configuration = context.configuration
    let (chain, key) = (configuration.certificateChain, configuration.privateKey)
    configuration.certificateChain = []
    configuration.privateKey = nil
    configuration.sslContextCallback = { _, promise in
      var identity = NIOSSLContextConfigurationOverride()
      if key != nil, finding.isOwnServer.load(ordering: .relaxed) {
        identity.certificateChain = chain
        identity.privateKey = key
      }
      promise.succeed(identity)
    }
    let verify: NIOSSLCustomVerificationCallback = { presented, promise in
      let issuers = presented.compactMap { try? CertificateFields($0).issuer.bytes }
      let isOwn = !ownAuthorities.isDisjoint(with: issuers)
      finding.isOwnServer.store(isOwn, ordering: .relaxed)
      (isOwn ? own : other)(presented, promise)
    }
    return (try NIOSSLContext(configuration: configuration), verify)
  }
}
