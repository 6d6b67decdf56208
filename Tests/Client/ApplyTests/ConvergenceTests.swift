import MartletAuth
import MartletBase
import MartletTestSupport
import Testing

@testable import MartletApply

/// The properties of `apply`, for random clusters and files. The steps of a stage arrive in any order, and the command may be
/// killed after any of them.
struct ConvergenceTests {
  private static let seeds: Range<UInt64> = 0..<6

  @Test(arguments: seeds, [false, true])
  func pruningAndThenExportingGivesTheFileAfterAKillAtAnyStep(seed: UInt64, isEtcd: Bool) throws {
    try checkKills(seed: seed, isEtcd: isEtcd)
  }

  @Test(.tags(.slow), arguments: UInt64(6)..<40, [false, true])
  func pruningConvergesWithFurtherSeeds(seed: UInt64, isEtcd: Bool) throws {
    try checkKills(seed: seed, isEtcd: isEtcd)
  }

  private func checkKills(seed: UInt64, isEtcd: Bool) throws {
    var random = RandomClusters(generator: SeededGenerator(seed: seed))
    let start: ModelCluster = try random.cluster(isEtcd: isEtcd)
    let text: String = Observation(state: random.state(isEtcd: isEtcd), isMartlet: !isEtcd).yaml
    let file: ClusterFile = try random.file(text)

    let killed: [ModelCluster] = try run(file, on: start, prunes: true, &random)
    let kept: Set<ModelCluster.Right> = try rights(start).intersection(
      rights(killed[killed.count - 1])
    )
    for first in killed {
      let repeated: [ModelCluster] = try run(file, on: first, prunes: true, &random)
      let end: ModelCluster = repeated[repeated.count - 1]
      #expect(end.observation.yaml == text)
      #expect(try end.review(file, prunes: true).plan.steps == [])
      #expect(try kept.subtracting(rights(first)) == [])
      let second: ModelCluster = try #require(repeated.randomElement(using: &random.generator))
      #expect(try kept.subtracting(rights(second)) == [])
    }
  }

  @Test(arguments: seeds, [false, true])
  func withoutPruningNothingIsRemovedAndTheSurplusIsTheRest(seed: UInt64, isEtcd: Bool) throws {
    var random = RandomClusters(generator: SeededGenerator(seed: seed))
    let start: ModelCluster = try random.cluster(isEtcd: isEtcd)
    let text: String = Observation(state: random.state(isEtcd: isEtcd), isMartlet: !isEtcd).yaml
    let file: ClusterFile = try random.file(text)

    let states: [ModelCluster] = try run(file, on: start, prunes: false, &random)
    let end: ModelCluster = states[states.count - 1]
    let kept: Set<ModelCluster.Right> = try rights(start).intersection(rights(end))
    for state in states { #expect(try kept.subtracting(rights(state)) == []) }
    let old: ClusterState = start.observation.state
    let new: ClusterState = end.observation.state
    #expect(old.users.allSatisfy { new.users[$0.key]?.isSuperset(of: $0.value) == true })
    #expect(
      old.roles.allSatisfy { name, role in role.keys.allSatisfy { new.roles[name]?[$0] != nil } }
    )
    #expect(
      old.limits.allSatisfy { name, limit in limit.keys.allSatisfy { new.limits[name]?[$0] != nil }
      }
    )
    #expect(old.settings.keys.allSatisfy { new.settings[$0] != nil })
    let again: Review = try end.review(file, prunes: false)
    #expect(again.plan.steps == [])
    #expect(try again.surplus == end.review(file, prunes: true).plan.steps)
  }

  /// The cluster before the first step, and after each one.
  private func run(
    _ file: ClusterFile,
    on start: ModelCluster,
    prunes: Bool,
    _ random: inout RandomClusters
  ) throws -> [ModelCluster] {
    var states: [ModelCluster] = [start]
    var cluster: ModelCluster = start
    for stage in try start.review(file, prunes: prunes, caller: RandomClusters.caller).plan.stages {
      for step in stage.shuffled(using: &random.generator) {
        try cluster.take(step)
        states.append(cluster)
      }
    }
    return states
  }

  private func rights(_ cluster: ModelCluster) throws -> Set<ModelCluster.Right> {
    try cluster.rights(to: RandomClusters.keys)
  }
}
