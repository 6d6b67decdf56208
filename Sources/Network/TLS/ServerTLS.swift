package import Logging
package import MartletEvents
package import NIOCore
import NIOSSL
import NIOTLS

/// TLS of listening sockets. The files behind it may change at any time: new connections use what
/// the last look at them found, and a set of files that is no good changes nothing.
///
/// Thread-safe.
package final class ServerTLS: Sendable {
  /// How long a client may take over the handshake.
  package static let handshakeTimeout = TimeAmount.seconds(10)
  /// The time between two looks at the files.
  package static let checkInterval = Duration.seconds(1)
  /// What a connection keeps of the buffer that encrypted bytes leave from.
  static let outputBytesKept = 64 << 10

  /// What a look at the files found.
  package enum Reload: Hashable, Sendable {
    case unchanged
    case reloaded
    /// What was in use stays in use.
    case refused(TLSError)
  }

  package let settings: TLSSettings
  private let logger: Logger
  private let files: ReloadedFiles<ServerTLSContext>
  let log: RefusalLog
  let addressNames: AddressNameVerifier

  /// Reads the files. Throws what is wrong with them. `refusal` is how the log calls a connection that is refused;
  /// `addressNames` looks up the names in certificates whose settings ask for it.
  package init(
    _ settings: TLSSettings,
    refusal: ServerEvent = .rejectedClient,
    logger: Logger,
    addressNames: AddressNameVerifier = AddressNameVerifier()
  ) throws(TLSError) {
    try settings.check()
    let paths = [
      settings.certificateFile, settings.keyFile, settings.authoritiesFile, settings.revocationFile,
    ]
    files = try ReloadedFiles(paths) { () throws(TLSError) in try ServerTLSContext(settings) }
    self.settings = settings
    self.logger = logger
    self.addressNames = addressNames
    log = RefusalLog(refusal, logger)
    tell(material, "loaded TLS files")
  }

  var material: ServerTLSContext { files.value }

  package var certificates: CertificatesInUse { material.certificates }

  /// Presents `renewed` to new connections instead of the certificate in the files.
  package func present(_ renewed: CertifiedKey) throws(TLSError) {
    try files.amend { base throws(TLSError) in try ServerTLSContext(base, presenting: renewed) }
  }

  /// See `ReloadedFiles.reloadIfChanged`.
  @discardableResult
  package func reloadIfChanged() -> Reload {
    let result = files.reloadIfChanged(
      logger,
      onFailure: "failed to reload TLS files; keeping the old ones"
    )
    if result == .reloaded { tell(material, "reloaded TLS files") }
    return result
  }

  /// Looks at the files over and over, until the task is cancelled.
  package func watchFiles() async {
    while (try? await Task.sleep(for: Self.checkInterval)) != nil { reloadIfChanged() }
  }

  private func tell(_ material: ServerTLSContext, _ message: Logger.Message) {
    logger.info(
      message,
      metadata: [
        "certificate": "\(settings.certificateFile)",
        "daysValid": "\((material.notValidAfter - WallClock.seconds()) / 86_400)",
      ]
    )
    for note in material.notes { logger.warning("\(note)") }
    if material.notValidAfter < WallClock.seconds() {
      logger.warning(
        "the certificate has expired",
        metadata: ["certificate": "\(settings.certificateFile)"]
      )
    }
  }

  /// Puts TLS into the pipeline of a new connection, as its first handlers; on the channel's loop.
  /// With `acceptsPlain` a connection that does not begin with a handshake goes on without TLS.
  ///
  /// When the client has shown a certificate that calls are to know, the event that `identity`
  /// makes of its common name goes up the pipeline before the first byte does. With `admitsAnonymousClients`, a
  /// certificate without a common name is announced too, with an empty name.
  package func install(
    on channel: any Channel,
    acceptsPlain: Bool = false,
    identity: @escaping @Sendable (String) -> any Sendable
  ) throws {
    if acceptsPlain {
      try channel.pipeline.syncOperations.addHandler(
        FirstByteHandler(tls: self, identity: identity)
      )
    } else {
      try channel.pipeline.syncOperations.addHandlers(
        makeHandlers(on: channel.eventLoop, identity: identity)
      )
    }
  }

  func makeHandlers(
    on eventLoop: any EventLoop,
    identity: @escaping @Sendable (String) -> any Sendable
  ) -> [any ChannelHandler] {
    let material = material
    var configuration = NIOSSLHandler.Configuration()
    configuration.maximumPreservedOutboundBufferCapacity = Self.outputBytesKept
    let verdict = ChainVerdict()
    let handler = NIOSSLServerHandler(
      context: material.context,
      customVerificationCallback: material.verifier.map {
        verdict.callback($0, allowed: material.check.allowed)
      },
      configuration: configuration
    )
    let handshakeHandler = HandshakeHandler(
      handler: handler,
      material: material,
      verdict: verdict,
      identity: settings.identifiesClients ? identity : nil,
      tls: self
    )
    let nameHandler = SNIHandler { name in
      if case .hostname(let name) = name { handshakeHandler.note(serverName: name) }
      return eventLoop.makeSucceededVoidFuture()
    }
    return [ByteToMessageHandler(nameHandler), handler, handshakeHandler]
  }
}
