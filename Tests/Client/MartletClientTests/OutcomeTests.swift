import MartletBase
import MartletClient
import MartletTestSupport
import NIOCore
import Synchronization
import Testing

/// Compares the outcome that errors report for writes with what the store shows afterwards.
@Suite(.realTime, .tags(.cluster, .timers))
struct OutcomeTests {
  enum Fault: CaseIterable {
    case none, cut, cutAmid, refuse, allow, slow, mute
  }

  /// Several writers write each key with one call, while endpoints fail in ways that the seed
  /// chooses. No write is made twice, none that succeeded is missing, and none that was "not done"
  /// is there.
  @Test(arguments: [1, 2], ServerKind.available)
  func noWriteIsLostOrMadeTwice(seed: UInt64, server: ServerKind) async throws {
    try await server.run { target in
      try await withProxies(3, to: target) { proxies in
        let told = Told()
        try await withClient(proxies.map(\.address)) { client in
          try await client.kv.put("warm", "")
          let isOver = Flag()
          let faults = Task { await Self.disturb(proxies, seed, until: isOver) }
          await withTaskGroup(of: Void.self) { group in
            for writer in 0..<4 {
              group.addTask {
                for number in 0..<40 {
                  let key = "w/\(writer)/\(number)"
                  told.note(key, await Self.write(key, client))
                }
              }
            }
          }
          isOver.raise()
          await faults.value
        }
        var versions: [String: Int64] = [:]
        try await withClient([target]) { client in
          for keyValue in try await client.kv.range(.prefix("w/")).keyValues {
            versions[keyValue.keyText] = keyValue.version
          }
        }
        let outcomes = told.all
        #expect(outcomes.count == 160)
        for (key, outcome) in outcomes {
          let version = versions[key] ?? 0
          switch outcome {
          case nil: #expect(version == 1, "\(key) was written, seed \(seed)")
          case .notDone: #expect(version == 0, "\(key) was not done, seed \(seed)")
          case .unknown: #expect(version <= 1, "\(key) is unknown, seed \(seed)")
          case .refused: Issue.record("\(key) was refused, seed \(seed)")
          }
        }
        #expect(outcomes.values.contains { $0 == nil })
      }
    }
  }

  /// The outcome of a put of this key; nil if it succeeded.
  private static func write(_ key: String, _ client: Client) async -> ClientError.Outcome? {
    do throws(ClientError) {
      _ = try await client.kv.withDeadline(.seconds(1)).put(key, "v")
      return nil
    } catch {
      return error.outcome
    }
  }

  private static func disturb(
    _ proxies: [FaultProxy],
    _ seed: UInt64,
    until isOver: Flag
  ) async {
    var generator = SeededGenerator(seed: seed)
    while !isOver.isRaised {
      guard let proxy = proxies.randomElement(using: &generator),
        let fault = Fault.allCases.randomElement(using: &generator)
      else { return }
      switch fault {
      case .none: break
      case .cut: await proxy.cut()
      case .cutAmid: proxy.cut(afterAnswerBytes: Int.random(in: 0..<300, using: &generator))
      case .refuse: proxy.set(.refuse)
      case .allow: for proxy in proxies { proxy.set(.pass) }
      case .slow: proxy.set(.slow(.milliseconds(5)))
      case .mute: proxy.set(.muteAnswers)
      }
      try? await Task.sleep(for: .milliseconds(5))
      // Muted answers are missing from the connection's stream, so the connection must not be used
      // any further.
      if fault == .mute {
        proxy.set(.pass)
        await proxy.cut()
      }
    }
    for proxy in proxies { proxy.set(.pass) }
  }
}

/// The outcome of each key's write as its writer knows it; nil if it succeeded.
final class Told: Sendable {
  private let outcomes = Mutex<[String: ClientError.Outcome?]>([:])
  var all: [String: ClientError.Outcome?] { outcomes.withLock { $0 } }

  func note(_ key: String, _ outcome: ClientError.Outcome?) {
    outcomes.withLock { $0[key] = .some(outcome) }
  }
}

/// A flag that one task raises and others read.
final class Flag: Sendable {
  private let state = Atomic<Bool>(false)
  var isRaised: Bool { state.load(ordering: .relaxed) }
  func raise() { state.store(true, ordering: .relaxed) }
}
