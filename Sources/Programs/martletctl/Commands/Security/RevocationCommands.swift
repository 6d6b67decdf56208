import MartletBase
import MartletClient
import MartletCredentials
import MartletFiles
import MartletFlags
import MartletJSON
import MartletProto

/// `certificate ...` and `token ...`.
enum RevocationCommands {
  private static let listFormats = OutputFormat.Set(formats: [.simple, .json, .table])
  private static let userNote = "also --user, after the command and without a colon"

  static let all = [
    Command(
      path: ["certificate", "list"],
      usage: "[options]",
      summary: "List the client certificates of a managed cluster",
      flags: [Flag(SubjectUser.flag, .string, "", "Only those of this user; \(userNote)")],
      formats: listFormats,
      rewrite: { SubjectUser.mark($0, unless: []) },
      run: listCertificates
    ),
    Command(
      path: ["certificate", "revoke"],
      usage: "(<serial> | --user <name> | --file <path>) [options]",
      summary: "Revoke client certificates, and close their connections",
      flags: [
        Flag(
          "file",
          .string,
          "",
          "The certificate, or a configuration file that contains it",
          values: .files
        ),
        Flag(SubjectUser.flag, .string, "", "All certificates of this user; \(userNote)"),
        Confirmation.flag,
      ],
      formats: .lists,
      rewrite: { SubjectUser.mark($0, unless: ["file"]) },
      run: revokeCertificates
    ),
    Command(
      path: ["token", "list"],
      usage: "",
      summary: "List the join tokens of a managed cluster",
      formats: listFormats,
      run: listTokens
    ),
    Command(
      path: ["token", "revoke"],
      usage: "(<ID> | --all) [options]",
      summary: "Revoke join tokens",
      flags: [
        Flag("all", .bool, "", "All tokens, including unrecorded ones"),
        Confirmation.flag,
      ],
      formats: .lists,
      run: revokeTokens
    ),
  ]

  // MARK: Lists

  private static func listCertificates(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    let response: Martletpb.ListCertificatesResponse = try await invocation.callCredentials(
      "Credentials/ListCertificates",
      Martletpb.ListCertificatesRequest(),
      isRead: true
    )
    let flags = invocation.flags
    let records = response.certificates.filter {
      !flags.isSet(SubjectUser.flag) || $0.user == flags[SubjectUser.flag]
    }
    print(
      CredentialText.table(records),
      records.map { CredentialText.json($0) },
      "certificates",
      invocation
    )
  }

  private static func listTokens(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    let response: Martletpb.ListTokensResponse = try await invocation.callCredentials(
      "Credentials/ListTokens",
      Martletpb.ListTokensRequest(),
      isRead: true
    )
    let tokens = response.tokens
    print(
      CredentialText.table(tokens),
      tokens.map { CredentialText.json($0) },
      "tokens",
      invocation
    )
  }

  private static func print(
    _ table: TextTable,
    _ items: [JSONValue],
    _ noun: String,
    _ invocation: Invocation
  ) {
    switch invocation.format {
    case .json: invocation.printer.json(.array(items))
    case .table: Streams.print(table.text())
    default:
      Streams.print(items.isEmpty ? "No \(noun) are recorded." : CredentialText.columns(table))
    }
  }

  // MARK: Revocations

  private static func revokeCertificates(_ invocation: Invocation) async throws {
    let flags = invocation.flags
    let given =
      invocation.arguments + [SubjectUser.flag, "file"].filter(flags.isSet).map { flags[$0] }
    guard given.count == 1, !given[0].isEmpty else {
      throw Failure.badArguments(
        "certificate revoke needs one of a serial number, --user and --file"
      )
    }
    let request = Martletpb.RevokeRequest(
      serial: invocation.arguments.first ?? "",
      user: flags[SubjectUser.flag],
      certificate: flags.isSet("file") ? try certificate(in: flags["file"]) : ""
    )
    try await revoke(request, invocation)
  }

  /// Only the certificate, since the file may also contain a private key.
  private static func certificate(in path: String) throws -> String {
    if let config = try? AdminConfig(reading: path), AdminConfig.isInline(config["cert"]) {
      return config["cert"]
    }
    let text: String
    do {
      text = try EditedFile.lenientText(path)
    } catch {
      throw Failure.badArguments("--file: \(path): \(error)")
    }
    guard let start = text.firstRange(of: "-----BEGIN CERTIFICATE-----"),
      let end = text[start.upperBound...].firstRange(of: "-----END CERTIFICATE-----")
    else { throw Failure.badArguments("--file: \(path) contains no certificate in PEM") }
    return text[start.lowerBound..<end.upperBound] + "\n"
  }

  private static func revokeTokens(_ invocation: Invocation) async throws {
    let isAll = invocation.flags.bool("all")
    guard invocation.arguments.count == (isAll ? 0 : 1) else {
      throw Failure.badArguments("token revoke needs either a token's ID or --all")
    }
    let id = invocation.arguments.first.flatMap { UInt64($0, radix: 16) } ?? 0
    guard isAll || id != 0 else {
      throw Failure.badArguments("token revoke takes the ID that `martletctl token list` shows")
    }
    try await revoke(.init(tokenID: id, allTokens: isAll), invocation)
  }

  private static func revoke(
    _ request: Martletpb.RevokeRequest,
    _ invocation: Invocation
  ) async throws {
    func call(isDryRun: Bool) async throws -> Martletpb.RevokeResponse {
      var request = request
      request.dryRun = isDryRun
      return try await invocation.callCredentials("Credentials/Revoke", request, isRead: isDryRun)
    }
    var result = try await call(isDryRun: true)
    if !invocation.flags.bool("yes") {
      for line in summary(of: result, request, verb: "This revokes") { Streams.warn(line) }
      if result.includesCaller {
        Streams.warn("That includes the certificate which this command uses.")
      }
      try await Confirmation.require("Revoke?", for: "the revocation")
    }
    do {
      result = try await call(isDryRun: false)
    } catch  where result.includesCaller {
      // The member closes the connection at once, so the response may be lost.
      guard await areRevoked(result.certificates, invocation) else { throw error }
    }
    guard invocation.format != .json else { return invocation.printer.json(json(result)) }
    for line in summary(of: result, request, verb: "Revoked") + advice(after: result) {
      Streams.print(line)
    }
  }

  /// The command's own certificate is among `certificates`. The member rejects it, unless its file has been renewed by now.
  private static func areRevoked(
    _ certificates: [Martletpb.CertificateRecord],
    _ invocation: Invocation
  ) async -> Bool {
    let end: ContinuousClock.Instant = .now + invocation.timeout
    // A call is retried until its deadline, and reports only its last failure.
    var probe: Invocation = invocation
    probe.flags.set("command-timeout", "2s")
    repeat {
      do {
        let list: Martletpb.ListCertificatesResponse = try await probe.callCredentials(
          "Credentials/ListCertificates",
          Martletpb.ListCertificatesRequest(),
          isRead: true
        )
        let valid: Set<String> = Set(list.certificates.filter { $0.revoked == 0 }.map(\.serial))
        return valid.isDisjoint(with: certificates.map(\.serial))
      } catch let error as ClientError where error.isTransient {
        if error.fault?.kind == .tls { return true }
      } catch {
        return false
      }
    } while .now < end && !Task.isCancelled
    return false
  }

  private static func summary(
    of result: Martletpb.RevokeResponse,
    _ request: Martletpb.RevokeRequest,
    verb: String
  ) -> [String] {
    var lines =
      section(
        "\(verb) these certificates:",
        CredentialText.table(result.certificates, showsState: false)
      )
      + section(
        "\(verb) these join tokens:",
        CredentialText.table(result.tokens, showsState: false)
      )
    if !request.user.isEmpty {
      lines.append("\(verb) any unrecorded certificate of the user \(Printer.name(request.user)).")
    }
    if request.allTokens { lines.append("\(verb) any unrecorded token.") }
    return lines.isEmpty ? ["\(verb) nothing that was still valid."] : lines
  }

  private static func advice(after result: Martletpb.RevokeResponse) -> [String] {
    var lines =
      section(
        "These certificates were issued with the revoked credentials, and remain valid. Revoke those that you do not trust:",
        CredentialText.table(result.derivedCertificates, showsState: false)
      )
      + section(
        "These members have joined with tokens that were issued with them. Remove those that you do not trust, and rotate the authorities:",
        CredentialText.table(result.usedTokens)
      )
    if result.includesRecoveryKey {
      lines.append(
        "The recovery key was set with them. Replace it with `martletctl authority recovery-key`."
      )
    }
    if result.includesCaller {
      lines.append(
        "Your own certificate is revoked. A member renews the administrator's file that it has "
          + "written, and `martlet admin-config` writes another."
      )
    }
    return lines
  }

  private static func section(_ heading: String, _ table: TextTable) -> [String] {
    table.rows.isEmpty ? [] : [heading, CredentialText.columns(table, indent: "  ")]
  }

  private static func json(_ result: Martletpb.RevokeResponse) -> JSONValue {
    .object([
      ("certificates", .array(result.certificates.map { CredentialText.json($0) })),
      ("tokens", .array(result.tokens.map { CredentialText.json($0) })),
      ("derived_certificates", .array(result.derivedCertificates.map { CredentialText.json($0) })),
      ("used_tokens", .array(result.usedTokens.map { CredentialText.json($0) })),
    ])
  }
}
