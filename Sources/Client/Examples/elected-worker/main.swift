// Any number of these may run, and one of them works: it counts in the key worker/count. When it dies, another
// takes over.
//
//     elected-worker alice http://127.0.0.1:2379
import MartletClient

guard CommandLine.arguments.count == 3 else { fatalError("usage: elected-worker NAME ENDPOINT") }
let name = CommandLine.arguments[1]
let client = try Client(endpoints: [CommandLine.arguments[2]])

while true {
  do {
    try await client.withLeadership(of: "elections/worker", value: name, ttl: .seconds(5)) {
      office in
      print("\(name) leads")
      while true {
        let count = Int(try await client.get("worker/count")?.text ?? "0") ?? 0
        // Written only while this program leads, even if it slept for an hour since it last looked.
        let work = office.guarded(Transaction().then(.put("worker/count", "\(count + 1)")))
        guard try await client.commit(work).succeeded else { return }
        try await Task.sleep(for: .milliseconds(100))
      }
    }
  } catch {
    print("\(name) starts over: \(error)")
  }
  try await Task.sleep(for: .seconds(1))
}
