import MartletClient
import MartletCredentials
import MartletFiles
import MartletFlags
import MartletTLS

extension ToolSettings {
  /// A flag that would have no effect on an unencrypted connection.
  var flagRequiringTLS: String? {
    if verifiesDomain { return "insecure-discovery" }
    return values.bool("insecure-transport")
      ? ["cacert", "cert"].first(where: values.isSet) : "insecure-transport"
  }

  private var verifiesDomain: Bool {
    values.isSet("discovery-srv") && !values.bool("insecure-discovery")
  }

  func tls() throws(ClientError) -> ClientConfiguration.TLS? {
    guard values.isSet("cert") == values.isSet("key"), isInline("cert") == isInline("key") else {
      let given = origin(values.isSet("cert") ? "cert" : "key")
      throw .setting(
        "\(given): cert and key must be given together, both as paths or both as PEM text"
      )
    }
    let skip = "insecure-skip-tls-verify"
    guard flagRequiringTLS != nil || values.bool(skip) else { return nil }
    if values.bool(skip), values.isSet("cacert") || verifiesDomain {
      throw .setting(
        "\(origin(verifiesDomain ? "insecure-discovery" : "cacert")) has no effect with \(origin(skip))"
      )
    }
    var tls = try ClientConfiguration.TLS(
      authoritiesFile: path("cacert"),
      certificateFile: path("cert"),
      keyFile: path("key")
    )
    tls.skipsVerification = values.bool(skip)
    tls.acceptsOtherServers = values.isSet(ConfigFile.scopedEntry)
    if verifiesDomain { tls.serverName = values["discovery-srv"] }
    tls.names.authoritiesFile = "the cacert setting (ETCDCTL_CACERT)"
    tls.names.certificate = "the cert and key settings (ETCDCTL_CERT and ETCDCTL_KEY)"
    if isInline("cacert") { tls.authorities = values["cacert"] }
    if isInline("cert") {
      do {
        tls.identity = try CertifiedKey(
          certificate: values["cert"],
          key: values["key"],
          names: (origin("cert"), origin("key"))
        )
      } catch {
        throw .setting(error.description)
      }
    }
    let reloaded = ["cacert", "cert"].filter { isInline($0) && variables[$0] == nil }
    if let file, !reloaded.isEmpty {
      let read: @Sendable (inout ClientTLSSettings) throws(TLSError) -> Void = {
        settings throws(TLSError) in
        try AdminConfig.reload(reloaded, from: file, into: &settings)
      }
      tls.inlineFile = (file, read)
      if reloaded.contains("cert") {
        tls.inlineCertificate = AdminConfig.storage(of: "cert", in: file)
      }
      if reloaded.contains("cacert") {
        tls.inlineAuthorities = AdminConfig.storage(of: "cacert", in: file)
      }
    }
    return tls
  }

  private func isInline(_ flag: String) -> Bool { AdminConfig.isInline(values[flag]) }

  /// Nil unless the flag names a file. The error does not quote the value, which may be a key in another encoding.
  private func path(_ flag: String) throws(ClientError) -> String? {
    guard values.isSet(flag), !isInline(flag) else { return nil }
    do {
      _ = try OpenFile(reading: values[flag])
    } catch {
      throw .setting("\(origin(flag)) is neither PEM text nor a readable file: \(error.reason)")
    }
    return values[flag]
  }
}
