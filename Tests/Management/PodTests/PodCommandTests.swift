import MartletConfiguration
import MartletFlags
import Testing

@testable import MartletPod

struct PodCommandTests {
  let required = ["--name=my-db-1", "--domain=peers.ns.svc", "--data-dir=/no-such-volume/data/"]

  @Test func urlsFollowFromThePodDespiteTheImagesVariables() {
    let environment = [
      "ETCD_ADVERTISE_CLIENT_URLS": "http://localhost:2379", "ETCD_DATA_DIR": "/elsewhere",
      "ETCD_PEER_AUTO_TLS": "true",
    ]
    guard
      case .serve(let command) = PodCommand.read(
        required + ["--managed=false"],
        environment: environment
      )
    else {
      Issue.record("the command was rejected")
      return
    }
    #expect(command.stateSecret == "my-db-state")
    #expect(command.dataDirectory == "/no-such-volume/data")
    #expect(command.server.listenClientURLs == ["http://0.0.0.0:2379"])
    #expect(command.server.advertiseClientURLs == ["http://my-db-1.peers.ns.svc:2379"])
    #expect(command.server.initialAdvertisePeerURLs == ["https://my-db-1.peers.ns.svc:2380"])
  }

  @Test(arguments: [
    "--name=db", "--name=db-9", "--name=db-01", "--name=7", "--domain=", "--data-dir=",
    "--probe-port=2379",
    "--peer-port=0", "--quorum-timeout=0s", "--force-new-cluster", "--initial-cluster=a=http://a:1",
    "--auto-tls",
    "--client-secret=s", "--wal-dir=/w", "--other-key-file=/k",
  ])
  func aMistakeNamesItsFlag(argument: String) {
    guard case .fail(let text, 2) = PodCommand.read(required + [argument], environment: [:]) else {
      Issue.record("the command was accepted")
      return
    }
    #expect(text.contains(argument.prefix { $0 != "=" }))
  }
}
