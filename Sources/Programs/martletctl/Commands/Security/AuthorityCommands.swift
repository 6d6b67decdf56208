import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletTLS

/// `authority ...`.
enum AuthorityCommands {
  static let all = [
    Command(
      path: ["authority", "status"],
      usage: "",
      summary: "Show the certificate authorities, and who still uses an old one",
      formats: .basic,
      run: status
    ),
    Command(
      path: ["authority", "certificate"],
      usage: "",
      summary: "Print the certificates of the trusted client authorities (ca.pem)",
      formats: OutputFormat.Set(formats: [.simple]),
      run: certificate
    ),
    Command(
      path: ["authority", "rotate"],
      usage: "[options]",
      summary: "Replace both certificate authorities",
      flags: [
        Flag(
          "recovery-key-file",
          .string,
          "",
          "Also replace the recovery key; a missing file is created",
          values: .files
        ),
        Flag(
          "retire-now",
          .bool,
          "",
          "After a theft: all other clients need new certificates at once"
        ),
        Confirmation.flag,
      ],
      formats: OutputFormat.Set(formats: [.simple]),
      run: rotate
    ),
    Command(
      path: ["authority", "retire"],
      usage: "[options]",
      summary: "Complete a rotation: stop trusting the old authorities",
      flags: [
        Flag("force", .bool, "", "Leave behind the members that do not respond"), Confirmation.flag,
      ],
      formats: OutputFormat.Set(formats: [.simple]),
      run: retire
    ),
    Command(
      path: ["authority", "recovery-key"],
      usage: "(<file> | --remove)",
      summary: "Keep the authorities in backups, encrypted for a key; a missing file is created",
      flags: [Flag("remove", .bool, "", "Leave the authorities out of later backups")],
      formats: OutputFormat.Set(formats: [.simple]),
      takesFiles: true,
      run: setRecoveryKey
    ),
  ]

  /// How long a rotation may take to reach the members.
  private static let activationTimeout = Duration.seconds(20)

  private static func response(
    _ invocation: Invocation
  ) async throws -> Martletpb.AuthorityStatusResponse {
    try await invocation.callCredentials(
      "Credentials/AuthorityStatus",
      Martletpb.AuthorityStatusRequest(),
      isRead: true
    )
  }

  static func report(_ invocation: Invocation) async throws -> Martletpb.AuthorityReport {
    try await response(invocation).report ?? .init()
  }

  private static func names(
    of ids: [UInt64]? = nil,
    _ invocation: Invocation
  ) async throws -> String {
    let members = try await invocation.withConnection { try await MemberRoster($0) }.members
    return members.filter { ids?.contains($0.id) ?? true }
      .map { $0.knownName.isEmpty ? $0.hexID : Printer.name($0.knownName) }.sorted().joined(
        separator: ", "
      )
  }

  // MARK: Descriptions

  private static func status(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    let response = try await response(invocation)
    let report = response.report ?? .init()
    let state = report.state ?? .init()
    var lines = state.generations.map { generation in
      let role =
        generation.number == state.active
        ? "active"
        : generation.number < state.active ? "trusted until it is retired" : "being distributed"
      let origin =
        generation.created == 0
        ? ""
        : ", created at \(CredentialText.time(generation.created)) by \(CredentialText.text(generation.creator))"
      return "Generation \(generation.number):  \(role)\(origin)"
    }
    let recovery = state.recoveryKey.map {
      "set at \(CredentialText.time($0.time)) by \(CredentialText.text($0.actor))"
    }
    lines.append("Recovery key:  \(recovery ?? "none, so a restore creates new authorities")")
    if !report.awaitedIDs.isEmpty, state.isRotating {
      lines.append("Waiting for:   \(try await names(of: report.awaitedIDs, invocation))")
    }
    if state.isRotating {
      let heading: String = "These certificates are still from an old authority:"
      lines.append(await users(of: report, heading, invocation))
    }
    invocation.printer.message(response) { Streams.print(lines.joined(separator: "\n")) }
  }

  private static func users(
    of report: Martletpb.AuthorityReport,
    _ heading: String,
    _ invocation: Invocation
  ) async -> String {
    guard !report.outdated.isEmpty else { return "No known client depends on an old authority." }
    // Without the list, no certificate counts as renewed.
    let list: Martletpb.ListCertificatesResponse? = try? await invocation.callCredentials(
      "Credentials/ListCertificates",
      Martletpb.ListCertificatesRequest(),
      isRead: true
    )
    let newest: UInt64? = report.state?.generations.last?.number
    let renewed: [String] = (list?.certificates ?? []).filter { $0.generation == newest }
      .map { CredentialText.short($0.serial) }
    let table: TextTable = CredentialText.table(report.outdated, renewed: Set(renewed))
    return heading + "\n" + CredentialText.columns(table, indent: "  ")
  }

  private static func certificate(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    Streams.print(try await report(invocation).state?.trustedClients ?? "", terminator: "")
  }

  // MARK: Rotation

  private static func rotate(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    var request = Martletpb.RotateAuthoritiesRequest(isUrgent: invocation.flags.bool("retire-now"))
    var own = OwnCredentials(invocation)
    var key: GeneratedKey?
    if request.isUrgent {
      try own.checkIsWritable()
      try await confirmUrgentRotation(invocation)
      key = own.certificate == nil ? nil : try GeneratedKey()
      request.publicKey = key?.publicKey ?? ""
    }
    let recovery =
      invocation.flags.isSet("recovery-key-file")
      ? try RecoveryKeyFile(invocation.flags["recovery-key-file"]) : nil
    request.recoveryPublicKey = recovery?.publicKey ?? []
    let begun: Martletpb.RotateAuthoritiesResponse = try await invocation.callCredentials(
      "Credentials/RotateAuthorities",
      request,
      isRead: false
    )
    recovery?.announce()
    do {
      if let key {
        try own.replace(authorities: begun.authority, identity: (begun.certificate, key.privateKey))
      }
      let report = try await waitUntilActive(begun.generation, own.invocation)
      Streams.print("Generation \(begun.generation) of the certificate authorities is active.")
      guard request.isUrgent else {
        let heading =
          "These clients must renew their certificates, or get new ones from `martletctl user certificate`:"
        Streams.print(await users(of: report, heading, own.invocation))
        return Streams.print(
          "The old authorities are trusted until you run `martletctl authority retire`."
        )
      }
      try await retire(report.state ?? .init(), &own, force: true)
    } catch {
      Streams.warn(
        "The rotation is not complete, and the old authorities may still be trusted. `martletctl "
          + "status` shows how to continue."
      )
      throw error
    }
    Streams.print(
      "Issue new certificates for all other clients, with `martletctl user certificate`."
    )
    if begun.hasDiscardedRecoveryKey {
      Streams.print(
        "The recovery key was discarded. Set a new one with `martletctl authority recovery-key`, and "
          + "restart every standby with it."
      )
    }
  }

  private static func confirmUrgentRotation(_ invocation: Invocation) async throws {
    guard !invocation.flags.bool("yes") else { return }
    Streams.warn(
      "All certificates and join tokens stop working, and only yours is replaced. A member that is "
        + "down is left behind.\nThese members receive the new keys, so first remove any that you do "
        + "not trust: \(try await names(invocation))"
    )
    try await Confirmation.require("Replace the authorities now?", for: "the rotation")
  }

  /// A member may reject a new certificate until it has heard of the rotation, so errors are not final. Returns when the
  /// running members have also renewed their administrators' files.
  private static func waitUntilActive(
    _ generation: UInt64,
    _ invocation: Invocation
  ) async throws -> Martletpb.AuthorityReport {
    let deadline = ContinuousClock.now + activationTimeout
    while true {
      do {
        let report = try await report(invocation)
        let state = report.state ?? .init()
        let isSettled = report.awaitedIDs.isEmpty || state.isUrgent || .now >= deadline
        if state.active >= generation, isSettled { return report }
        guard .now >= deadline else {
          try await Task.sleep(for: .milliseconds(100))
          continue
        }
        throw Failure(
          .error,
          "the rotation has begun, and waits for these members: "
            + (try await names(of: report.awaitedIDs, invocation)),
          detail: "it continues when they are started or removed; see `martletctl status`"
        )
      } catch is ClientError where .now < deadline {
        try await Task.sleep(for: .milliseconds(100))
      }
    }
  }

  private static func retire(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    var report = try await report(invocation)
    let state = report.state ?? .init()
    guard state.isRotating else {
      return Streams.print("There is no old authority to retire.")
    }
    guard state.active == state.generations.last?.number else {
      throw Failure(
        .error,
        "the new authorities are not active yet; the rotation waits for these members: "
          + (try await names(of: report.awaitedIDs, invocation))
      )
    }
    var own = OwnCredentials(invocation)
    report.outdated.removeAll { $0.certificate?.serial == own.certificate?.serial }
    if !report.outdated.isEmpty, !invocation.flags.bool("yes") {
      Streams.warn(await users(of: report, "These certificates will stop working:", invocation))
      try await Confirmation.require("Retire the old authorities?", for: "the retirement")
    }
    if let certificate = own.certificate, certificate.issuer != state.generations.last?.name {
      try own.checkIsWritable()
      let key = try GeneratedKey()
      let issued = try await CertificateCommand.issue(
        .init(user: certificate.commonName, publicKey: key.publicKey),
        invocation
      )
      try own.replace(authorities: issued.authority, identity: (issued.certificate, key.privateKey))
    }
    try await retire(state, &own, force: invocation.flags.bool("force"))
  }

  private static func retire(
    _ state: Martletpb.AuthorityState,
    _ own: inout OwnCredentials,
    force: Bool
  ) async throws {
    let response: Martletpb.RetireAuthoritiesResponse = try await own.invocation.callCredentials(
      "Credentials/RetireAuthorities",
      Martletpb.RetireAuthoritiesRequest(force: force),
      isRead: true
    )
    Streams.print("The old authorities are retired.")
    do {
      let retired: [String] = state.retired + state.generations.dropLast().map(\.name)
      try own.replace(authorities: response.authority, retired: retired)
    } catch {
      Streams.warn("Warning: you still trust the old authority as a client: \(error)")
    }
    if !own.changedFiles.isEmpty {
      Streams.print("Updated your own credentials in \(own.changedFiles.joined(separator: ", ")).")
    }
    guard !response.excluded.isEmpty else { return }
    Streams.print(
      "These members were left behind; `martletctl status` shows how to bring them back: "
        + response.excluded.joined(separator: ", ")
    )
  }

  // MARK: The recovery key

  private static func setRecoveryKey(_ invocation: Invocation) async throws {
    guard invocation.arguments.count == (invocation.flags.bool("remove") ? 0 : 1) else {
      throw Failure.badArguments("authority recovery-key needs either a file or --remove")
    }
    // No file is created for a cluster that cannot use it.
    _ = try await report(invocation)
    let file = try invocation.arguments.first.map(RecoveryKeyFile.init)
    let _: Martletpb.SetRecoveryKeyResponse = try await invocation.callCredentials(
      "Credentials/SetRecoveryKey",
      Martletpb.SetRecoveryKeyRequest(publicKey: file?.publicKey ?? []),
      isRead: true
    )
    file?.announce()
    Streams.print(
      invocation.arguments.first.map {
        "Backups and snapshots now contain the authorities, encrypted for the key in \($0)."
      }
        ?? "Backups and snapshots no longer contain the authorities' keys."
    )
  }
}

extension Martletpb.AuthorityState {
  fileprivate var isRotating: Bool { generations.count > 1 }
  fileprivate var trustedClients: String {
    generations.reversed().map(\.clientCertificate).joined()
  }
}
