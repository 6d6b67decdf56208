import MartletCredentials
import MartletFiles
import MartletFlags
import MartletTLS

/// The certificate, key and authorities with which this command connects, and the files that they come from. A rotation
/// replaces them there, so that its administrator keeps access.
struct OwnCredentials {
  /// Connects with the latest credentials.
  private(set) var invocation: Invocation
  /// The files that have been changed.
  private(set) var changedFiles: [String] = []

  init(_ invocation: Invocation) {
    self.invocation = invocation
  }

  private var configPath: String? {
    invocation.flags.isSet(ConfigFile.pathEntry) ? invocation.flags[ConfigFile.pathEntry] : nil
  }

  /// Nil if the connection has no certificate.
  var certificate: CertificateSummary? {
    let value = invocation.flags["cert"]
    return AdminConfig.isInline(value)
      ? try? CertificateSummary(certificate: value)
      : try? CertificateSummary(certificateFile: value)
  }

  /// Throws unless `replace` can write the files.
  func checkIsWritable() throws {
    let files = try contents(changing: ["cacert", "cert", "key"]) { _, _ in }.files
    do throws(Failure) {
      try PrivateFiles.write(files, commits: false)
    } catch {
      throw Failure(
        .inputOutput,
        "nothing was changed: your own credentials cannot be replaced: \(error)",
        detail: "copy them to a directory that you can write, and use the copy"
      )
    }
  }

  /// Trusts `authorities` instead of those named in `retired`, and replaces the certificate with its key if one is
  /// given. All are in PEM. The other content of the files stays.
  mutating func replace(
    authorities: String,
    retired: [String] = [],
    identity: (certificate: String, key: String)? = nil
  ) throws {
    let lock = configPath.flatMap { AdminConfig.lockDirectory(of: $0) }
    defer { lock?.close() }
    let previous: CertificateSummary? = certificate
    let names: [String] = identity == nil ? ["cacert"] : ["cacert", "cert", "key"]
    let (files, inline) = try contents(changing: names) { name, document in
      switch (name, identity) {
      case ("cert", let new?): document.replaceCertificate(previous, with: new.certificate)
      case ("key", let new?): document.replaceKey(with: new.key)
      default: document.trust(authorities, retired: retired)
      }
    }
    try PrivateFiles.write(files)
    changedFiles += files.map(\.path).filter { !changedFiles.contains($0) }
    for (name, text) in inline { invocation.flags.set(name, text) }
  }

  /// Applies `change` to the PEM text of each flag. Returns the new files, and the new values of the flags that hold
  /// the text itself. Several flags may name one file.
  private func contents(
    changing names: [String],
    _ change: (_ flag: String, inout PEMDocument) -> Void
  ) throws -> (files: [PrivateFiles.Content], inline: [String: String]) {
    var texts: [String: String] = [:]
    var inline: [String: String] = [:]
    for name in names where !invocation.flags[name].isEmpty {
      let value: String = invocation.flags[name]
      let path: String? = AdminConfig.isInline(value) ? nil : PrivateFiles.realPath(value)
      var document = PEMDocument(try path.map { try texts[$0] ?? PrivateFiles.read($0) } ?? value)
      change(name, &document)
      if let path { texts[path] = document.text } else { inline[name] = document.text }
    }
    let files: [PrivateFiles.Content] = texts.sorted(by: <).map { path, text in
      (path, text, text.contains("PRIVATE KEY") ? 0o600 : 0o644)
    }
    guard !inline.isEmpty else { return (files, inline) }
    guard let path = configPath else {
      throw Failure(
        .error,
        "your own credentials cannot be replaced, because they are not in a file"
      )
    }
    var config = try AdminConfig(reading: path)
    for (name, text) in inline { config[name] = text }
    return (files + [(path, config.text, 0o600)], inline)
  }
}
