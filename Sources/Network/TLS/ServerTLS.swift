package import Logging
import MartletBase
package import MartletEvents
package import NIOCore
import NIOSSL
import NIOTLS
import Synchronization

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

  private struct State {
    var material: ServerTLSContext
    /// Of the files that `material` was made of.
    var stamps: [FileStamp]
  }

  private let settings: TLSSettings
  private let logger: Logger
  private let state: Mutex<State>
  private let refused = RefusedFiles.makeLog()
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
    let stamps = Self.stamps(settings)
    let material = try ServerTLSContext(settings)
    self.settings = settings
    self.logger = logger
    self.addressNames = addressNames
    log = RefusalLog(refusal, logger)
    state = Mutex(State(material: material, stamps: stamps))
    tell(material, "TLS files read")
  }

  private static func stamps(_ settings: TLSSettings) -> [FileStamp] {
    [
      settings.certificateFile, settings.keyFile, settings.authoritiesFile,
      settings.revocationFile,
    ].map { FileStamp($0) }
  }

  var material: ServerTLSContext { state.withLock { $0.material } }

  /// Looks whether a file has changed, and reads them all anew if so. Blocks for a disk; not for an
  /// event loop. One caller at a time.
  @discardableResult
  package func reloadIfChanged() -> Reload {
    // Before the reading: what changes meanwhile is seen the next time.
    let stamps = Self.stamps(settings)
    guard state.withLock({ $0.stamps != stamps }) else { return .unchanged }
    do {
      let material = try ServerTLSContext(settings)
      state.withLock { $0 = State(material: material, stamps: stamps) }
      tell(material, "TLS files have changed and are in use")
      return .reloaded
    } catch {
      if refused.isNew(RefusedFiles(stamps: stamps, error: error)) {
        logger.error(
          "TLS files have changed and are no good; the old ones stay in use",
          metadata: ["cause": "\(error)"]
        )
      }
      return .refused(error)
    }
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
  /// makes of its common name goes up the pipeline before the first byte does.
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
