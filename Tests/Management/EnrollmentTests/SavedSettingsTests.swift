import MartletConfiguration
import MartletFiles
import MartletMemberFiles
import Testing

final class SavedSettingsTests {
  let directory: String

  init() throws {
    directory = try Files.createTemporaryDirectory(prefix: "martlet-test-")
    let files = ManagedFiles(dataDirectory: directory)
    try Files.createDirectories(files.directory)
    try AtomicFile.replace(files.peerAuthority.certificate, with: [])
    try StateFile.firstStart.set(true, in: directory)
  }

  deinit { Files.removeTree(directory) }

  func load(
    _ text: String,
    _ arguments: [String] = [],
    _ environment: [String: String] = [:]
  ) throws -> ServerConfiguration {
    try AtomicFile.replace("\(directory)/settings", with: Array(text.utf8))
    return try ServerConfiguration(
      arguments: ["--data-dir", directory] + arguments,
      environment: environment
    )
  }

  @Test func urlsFollowFromTheAddresses() throws {
    let configuration = try load(
      "--name=a\n--address=10.0.0.1,GW.example:443,2001:db8::1\n--peer-port=7"
    )
    #expect(configuration.initialCluster == "a=https://10.0.0.1:7")
    #expect(
      configuration.advertiseClientURLs == [
        "https://10.0.0.1:2379", "https://gw.example:443", "https://[2001:db8::1]:2379",
      ]
    )
    #expect(configuration.listenClientURLs == ["https://[::]:2379"])
    #expect(configuration.listenPeerURLs == ["https://0.0.0.0:7"])
    #expect(configuration.managed?.hosts == ["10.0.0.1", "gw.example", "2001:db8::1"])
    #expect(configuration.autoCompactionMode == "space")
    #expect(configuration.clientTLS.requiresClientCertificate)
    #expect(configuration.peerTLS.trustedCAFile != configuration.clientTLS.trustedCAFile)
  }

  @Test func aLocalMemberListensOnLoopback() throws {
    #expect(
      try load("--name=a\n--address=127.0.0.2").listenClientURLs == ["https://127.0.0.2:2379"]
    )
  }

  @Test func flagsAndVariablesTakePrecedence() throws {
    let text = "--name=a\n--address=a\n--max-txn-ops=1\n--bcrypt-cost=5\n--max-learners=2"
    let configuration = try load(text, ["--max-txn-ops=3"], ["ETCD_BCRYPT_COST": "6"])
    #expect(
      [configuration.maxTxnOps, configuration.bcryptCost, configuration.maxLearners] == [3, 6, 2]
    )
  }

  @Test func anEditedFileIsRead() throws {
    let text =
      "\u{FEFF}# mine\r\n\r\n  --name=a \r\n--address=a\r\n--address=b\r\n--enable-v2=false"
    let configuration = try load(text)
    #expect(configuration.managed?.hosts == ["a", "b"] && !configuration.enableV2)
  }

  @Test(arguments: [
    ("--name=a\n--adress=a", "line 2"), ("name: a", "line 1"), ("--name=a", "--address"),
    ("--name=a\n--address=a:1", "takes no port"), ("--name=a\n--address=10.0.0.256", "--address"),
    ("--name=a\n--address=a,b:0", "port"), ("--name=a\n--address=a\n--peer-port=2379", "differ"),
    ("--name=a b\n--address=a", "--name"), ("--name=a\n--address=a\n--max-txn-ops=x", "settings"),
  ])
  func mistakesAreNamed(text: String, message: String) {
    let error = #expect(throws: ConfigurationError.self) { try self.load(text) }
    #expect(error?.message.contains(message) == true)
  }

  @Test func anUnrelatedFileIsIgnored() throws {
    Files.removeTree(ManagedFiles(dataDirectory: directory).directory)
    #expect(try load("anything").managed == nil)
  }
}
