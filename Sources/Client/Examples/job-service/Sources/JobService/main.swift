import Configuration
import Hummingbird
import MartletClient
import MartletEnvironment
import ServiceLifecycle

let client = try await Client(.fromEnvironment())
let store = client.namespace("job-service/")
let provider = try await MartletProvider(store, prefix: "config/")
let config = ConfigReader(providers: [EnvironmentVariablesProvider(), provider])
let host = config.string(forKey: "http.host", default: "127.0.0.1")
let port = config.int(forKey: "http.port", default: 8080)

let jobs = Jobs(store: store, config: config)
let registration = store.registration(in: "instances", address: "\(host):\(port)")
let instances = try await store.discover("instances")
let candidacy = store.candidacy(for: "leader", value: "\(host):\(port)") {
  try await jobs.work(as: $0)
}

let router = Router()
router.get("greeting") { _, _ in jobs.greeting }
router.get("instances") { _, _ in instances.content.entries.map(\.value.address) }
router.get("role") { _, _ in candidacy.isLeader ? "leader" : "follower" }
router.put("jobs/:id") { request, context in
  let name = String(buffer: try await request.body.collect(upTo: 1024))
  try await jobs.submit(context.parameters.require("id"), name: name)
  return HTTPResponse.Status.accepted
}

let (listening, onListening) = AsyncStream.makeStream(of: Void.self)
let server = Application(
  router: router,
  configuration: .init(address: .hostname(host, port: port)),
  onServerRunning: { _ in onListening.finish() }
)
let announcement = ClosureService {
  for await _ in listening {}
  try await registration.run()
}
// Services stop in reverse order: the registration before the port closes, and the client last.
try await ServiceGroup(
  services: [client, instances, candidacy, server, announcement],
  gracefulShutdownSignals: [.sigterm, .sigint],
  logger: server.logger
).run()
