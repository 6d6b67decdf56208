import MartletBase
import MartletClient
import MartletCredentials
import MartletFiles
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTLS

/// `user certificate`.
enum CertificateCommand {
  static let command = Command(
    path: ["user", "certificate"],
    usage: "<user name> [options]",
    summary: "Issue a client certificate for a user",
    flags: [
      Flag("force", .bool, "", "Overwrite existing files"),
      Flag(
        "output-config",
        .string,
        "",
        "Write one file for martletctl --config instead",
        values: .files
      ),
      Flag("output-dir", .string, ".", "Directory for the files", values: .files),
      Flag(
        "renewable",
        .bool,
        "",
        "Let its holder renew the certificate; the default without --ttl"
      ),
      Flag("ttl", .string, "8760h", "Validity of the certificate, in seconds or as a duration"),
    ],
    formats: .lists,
    run: run
  )

  /// The paths of the files.
  private struct Output {
    let authority: String
    let certificate: String
    let key: String

    init(user: String, directory: String) {
      // A user name must neither leave the directory nor collide with the authority's file.
      let safe = String(user.map { $0.isLetter || $0.isNumber || "-_.@".contains($0) ? $0 : "_" })
      let stem = safe.lowercased() == "ca" ? "user-\(safe)" : safe
      let prefix = directory.hasSuffix("/") ? directory : "\(directory)/"
      authority = "\(prefix)ca.pem"
      certificate = "\(prefix)\(stem).pem"
      key = "\(prefix)\(stem)-key.pem"
    }
  }

  private static func run(_ invocation: Invocation) async throws {
    let user = try invocation.onlyArgument(
      or: "user certificate command requires user name as its argument"
    )
    let flags = invocation.flags
    let seconds = try KeyCommands.seconds(flags["ttl"])
    let directory = flags["output-dir"].isEmpty ? "." : flags["output-dir"]
    let output = Output(user: user, directory: directory)
    let overwrites = flags.bool("force")
    let config = flags["output-config"]
    for path in config.isEmpty ? [output.certificate, output.key] : [config]
    where !overwrites && Files.isTaken(path) {
      throw exists(path)
    }
    let key = try GeneratedKey()
    let request = Martletpb.IssueCertificateRequest(
      user: user,
      publicKey: key.publicKey,
      ttl: seconds,
      isRenewable: flags.isSet("renewable") ? flags.bool("renewable") : !flags.isSet("ttl")
    )
    let response = try await issue(request, invocation)
    guard !flags.bool("renewable") || isRenewable(response) else {
      throw Failure(.error, "--renewable needs Martlet 0.8.0 or later on all members")
    }
    guard config.isEmpty else {
      return try await writeConfig(to: config, response, key: key.privateKey, invocation)
    }
    var files: [PrivateFiles.Content] = [
      (output.key, key.privateKey, 0o600), (output.certificate, response.certificate, 0o644),
    ]
    if let text = try await authorities(for: output.authority, response.authority, invocation) {
      files.append((output.authority, text, 0o644))
    }
    try write(files, certificateFile: output.certificate)
    try await report(user, output, response, invocation)
  }

  static func issue(
    _ request: Martletpb.IssueCertificateRequest,
    _ invocation: Invocation
  ) async throws -> Martletpb.IssueCertificateResponse {
    do {
      return try await invocation.withConnection {
        try await $0.client.call(
          "Enrollment/IssueCertificate",
          request,
          isRead: true,
          deadline: invocation.timeout
        )
      }
    } catch let error as ClientError where error.code == .other && error.outcome == .refused {
      guard !error.isUnimplemented else { throw error }
      throw Failure(.error, error.message)
    }
  }

  /// Excludes a concurrent `certificate renew`, which would put a certificate for the old key next to the new key.
  private static func write(_ files: [PrivateFiles.Content], certificateFile: String) throws {
    let lock: OpenFile? = AdminConfig.lockDirectory(of: certificateFile)
    defer { lock?.close() }
    try PrivateFiles.write(files)
  }

  private static func isRenewable(_ response: Martletpb.IssueCertificateResponse) -> Bool {
    CertificateSerial(response.serial).isRenewable
  }

  private static func announce(_ response: Martletpb.IssueCertificateResponse, for user: String) {
    let expires: String = WallClock.text(Int(response.expires))
    let renewal: String = isRenewable(response) ? "can" : "cannot"
    Streams.print(
      "Certificate for user \(user) issued, valid until \(expires). Its holder \(renewal) renew it. To use it:"
    )
  }

  private static func exists(_ path: String) -> Failure {
    Failure(.error, "\(path) exists; choose another --output-dir, or overwrite it with --force")
  }

  /// The new content of the authorities' file; nil if it is up to date. Several users can share the file, and it may
  /// have other authorities besides this cluster's.
  private static func authorities(
    for path: String,
    _ current: String,
    _ invocation: Invocation
  ) async throws -> String? {
    guard Files.isTaken(path) else { return current }
    var document = PEMDocument((try? PrivateFiles.read(path)) ?? "")
    let stored = document.certificates
    let own = PEMDocument(current).certificates
    let hasOthers: Bool = !stored.allSatisfy(own.contains)
    let retired: [String] =
      hasOthers ? (try? await AuthorityCommands.report(invocation))?.state?.retired ?? [] : []
    guard stored.contains(where: own.contains) || invocation.flags.bool("force") else {
      throw exists(path)
    }
    guard stored.contains(where: { own.contains($0) || retired.contains($0.commonName) }) else {
      return current
    }
    document.trust(current, retired: retired)
    return document.certificates == stored ? nil : document.text
  }

  /// Writes one file for `--config`, instead of three.
  private static func writeConfig(
    to path: String,
    _ response: Martletpb.IssueCertificateResponse,
    key: String,
    _ invocation: Invocation
  ) async throws {
    var config = AdminConfig()
    config["endpoints"] = try await endpoints(invocation).joined(separator: ",")
    config["cacert"] = response.authority
    config["cert"] = response.certificate
    config["key"] = key
    let text: String = "# Credentials for martletctl. Keep this file secret.\n" + config.text
    try write([(path, text, 0o600)], certificateFile: path)
    let user = invocation.arguments[0]
    let expires = WallClock.text(Int(response.expires))
    guard invocation.format != .json else {
      return invocation.printer.json([
        "user": .string(user), "expires": .string(expires), "config": .string(path),
        "serial": .string(response.serial), "renewable": .bool(isRenewable(response)),
      ])
    }
    announce(response, for: user)
    Streams.print("  martletctl --config \(ShellText.value(path, or: "FILE")) status")
  }

  private static func endpoints(_ invocation: Invocation) async throws -> [String] {
    try await invocation.endpoints().map { $0.contains("://") ? $0 : "https://\($0)" }
  }

  private static func report(
    _ user: String,
    _ output: Output,
    _ response: Martletpb.IssueCertificateResponse,
    _ invocation: Invocation
  ) async throws {
    let endpoints = try await endpoints(invocation)
    guard invocation.format != .json else {
      invocation.printer.json([
        "user": .string(user), "expires": .string(WallClock.text(Int(response.expires))),
        "endpoints": .array(endpoints.map { .string($0) }), "cacert": .string(output.authority),
        "cert": .string(output.certificate), "key": .string(output.key),
        "renewable": .bool(isRenewable(response)),
      ])
      return
    }
    let words = [
      "etcdctl", "--endpoints", endpoints.joined(separator: ","), "--cacert", output.authority,
      "--cert", output.certificate, "--key", output.key, "member", "list",
    ]
    announce(response, for: user)
    Streams.print("  " + words.map { ShellText.value($0, or: "VALUE") }.joined(separator: " "))
  }
}
