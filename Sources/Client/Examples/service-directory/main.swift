// Services enter their address for as long as they live, and others see who is there.
//
//     service-directory enter http://127.0.0.1:2379 10.0.0.7:80
//     service-directory show http://127.0.0.1:2379
import MartletClient

let arguments = CommandLine.arguments
switch (arguments.dropFirst().first, arguments.count) {
case ("enter", 4): try await enter(arguments[3])
case ("show", 3): try await show()
default:
  fatalError("usage: service-directory enter ENDPOINT ADDRESS | service-directory show ENDPOINT")
}

func enter(_ address: String) async throws {
  let client = try Client(endpoints: [arguments[2]])
  while true {
    do {
      try await client.withLease(ttl: .seconds(5)) { lease in
        try await client.put("services/\(address)", "", lease: lease.id)
        print("entered \(address)")
        // Until the lease is lost, which cancels this task.
        while true { try await Task.sleep(for: .seconds(60)) }
      }
    } catch {
      print("entering \(address) again: \(error)")
    }
    try await Task.sleep(for: .seconds(1))
  }
}

func show() async throws {
  let client = try Client(endpoints: [arguments[2]])
  let services = client.namespace("services/")
  var addresses: Set<String> = []
  for try await batch in services.follow(.all).batches {
    for change in batch.changes {
      switch change {
      case .put(let keyValue): addresses.insert(keyValue.keyText)
      case .delete(let key): addresses.remove(String(decoding: key, as: UTF8.self))
      }
    }
    print("services:", addresses.sorted().joined(separator: " "))
  }
}
