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
    let names = ["cacert", "cert", "key"].filter { !invocation.flags[$0].isEmpty }
    let files = try contents(Dictionary(uniqueKeysWithValues: names.map { ($0, "") }))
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

  /// Replaces the trusted authorities, and the certificate with its key if one is given. All are in PEM.
  mutating func replace(
    authorities: String,
    identity: (certificate: String, key: String)? = nil
  ) throws {
    var texts = ["cacert": authorities, "cert": identity?.certificate, "key": identity?.key]
      .compactMapValues { $0 }
    if invocation.flags["cacert"].isEmpty { texts["cacert"] = nil }
    let lock = configPath.flatMap { AdminConfig.lockDirectory(of: $0) }
    defer { lock?.close() }
    let files = try contents(texts)
    try PrivateFiles.write(files)
    changedFiles += files.map(\.path).filter { !changedFiles.contains($0) }
    for (name, text) in texts where AdminConfig.isInline(invocation.flags[name]) {
      invocation.flags.set(name, text)
    }
  }

  /// The new content of the files, for new values of the flags.
  private func contents(_ texts: [String: String]) throws -> [PrivateFiles.Content] {
    var files: [PrivateFiles.Content] = []
    var inline: [String: String] = [:]
    for (name, text) in texts.sorted(by: <) {
      let value = invocation.flags[name]
      if AdminConfig.isInline(value) {
        inline[name] = text
      } else if let index = files.firstIndex(where: { $0.path == value }) {
        files[index] = (value, files[index].text + text, 0o600)
      } else {
        files.append((value, text, name == "key" ? 0o600 : 0o644))
      }
    }
    // The authorities alone must not replace a file that also has the certificate.
    files.removeAll {
      texts["cert"] == nil && [invocation.flags["cert"], invocation.flags["key"]].contains($0.path)
    }
    guard !inline.isEmpty else { return files }
    guard let path = configPath else {
      throw Failure(
        .error,
        "your own credentials cannot be replaced, because they are not in a file"
      )
    }
    var config = try AdminConfig(reading: path)
    for (name, text) in inline { config[name] = text }
    let lines = String(decoding: try Files.read(path, bytesMax: 1 << 20) ?? [], as: UTF8.self)
      .split(separator: "\n")
    let heading = lines.prefix { $0.hasPrefix("#") }.map { "\($0)\n" }.joined()
    return files + [(path, heading + config.text, 0o600)]
  }
}
