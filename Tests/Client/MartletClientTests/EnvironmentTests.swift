import MartletClient
import MartletCredentials
import MartletEnvironment
import MartletTestSupport
import Testing

@Suite(.realTime, .tags(.cluster, .timers))
struct EnvironmentTests {
  @Test func variablesTakePrecedenceOverTheFile() async throws {
    let folder = try TestFolder()
    try folder.write("endpoints: [a, b]\r\nuser: old\r\npassword: other\r\n", to: "c.yaml")
    let found = try await ClientConfiguration.fromEnvironment([
      "ETCDCTL_CONFIG": "\(folder.path)/c.yaml\r", "ETCDCTL_USER": "app:x:y",
      "ETCDCTL_VERSION": "3.5",
    ])
    withExtendedLifetime(folder) {}
    let values: [String?] = [
      found.endpoints.last, found.credentials?.username, found.credentials?.password,
    ]
    #expect(values == ["b", "app", "x:y"])
  }

  @Test func errorsNameTheVariableAndNoSecret() async {
    let cases: [[(name: String, value: String)]] = [
      [("PASSWORD", "secret")], [("USER", "secret")], [("KEY", "secret")], [("CACERT", "secret")],
      [("CA_FILE", "secret")], [("PASWORD", "secret")], [("INSECURE_TRANSPORT", "secret")],
      [("DIAL_TIMEOUT", "-1s")],
      [("ENDPOINTS", "https://app:secret@a")],
      [("INSECURE_TRANSPORT", "false"), ("ENDPOINTS", "https://a, HTTP://b")],
      [("INSECURE_SKIP_TLS_VERIFY", "true"), ("CACERT", "/dev/null")],
    ]
    for variables in cases {
      var environment: [String: String] = [:]
      for (name, value) in variables { environment["ETCDCTL_\(name)"] = value }
      var message = "accepted"
      do { _ = try await ClientConfiguration.fromEnvironment(environment) } catch {
        message = error.message
      }
      let isClear: Bool = message.contains(variables[0].name) && !message.contains("secret")
      #expect(isClear, "\(variables): \(message)")
    }
  }

  @Test func inlineCertificatesAreHiddenAndReloaded() async throws {
    try await ManagedMember.run { first, _ in
      try await ManagedMember.run { second, _ in
        let folder = try TestFolder()
        try folder.write(AdminConfig(reading: "\(first.folder.path)/admin.yaml").text, to: "c.yaml")
        let configuration = try await ClientConfiguration(file: "\(folder.path)/c.yaml")
        var text = "\(configuration)"
        dump(configuration, to: &text)
        #expect(!text.contains("BEGIN"))
        let client = try Client(configuration)
        // A truncated file leaves the old certificates in effect.
        try folder.write("", to: "c.yaml")
        try await client.put("a", "1")
        try folder.write(
          AdminConfig(reading: "\(second.folder.path)/admin.yaml").text,
          to: "c.yaml"
        )
        try client.setEndpoints([second.endpoint])
        try await client.put("a", "1")
        await client.close()
        withExtendedLifetime(folder) {}
      }
    }
  }
}
