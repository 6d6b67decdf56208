// Prints the settings, which are the keys below config/, at the start and whenever one changes.
//
//     live-settings http://127.0.0.1:2379
import MartletClient

guard CommandLine.arguments.count == 2 else { fatalError("usage: live-settings ENDPOINT") }
let client = try Client(endpoints: [CommandLine.arguments[1]])

var settings: [String: String] = [:]
for try await batch in client.namespace("config/").follow(.all).batches {
  for change in batch.changes {
    switch change {
    case .put(let keyValue): settings[keyValue.keyText] = keyValue.text
    case .delete(let key): settings[String(decoding: key, as: UTF8.self)] = nil
    }
  }
  print("settings:", settings.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" })
}
