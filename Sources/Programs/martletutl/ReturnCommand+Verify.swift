import ArgumentParser
import MartletBase
import MartletClient
import MartletEnvironment
import MartletEtcdFiles
import MartletOfflineTools
import MartletProto

extension ReturnCommand {
  struct Verify: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Compare the keys of the running etcd with the snapshot from which it was restored.",
      discussion:
        "It connects with the ETCDCTL_* variables, and needs the permission to read all keys."
    )

    @OptionGroup var folder: Folder

    func run() throws {
      try waitFor { [directory = folder.directory] in try await Self.verify(directory) }
    }

    private static func verify(_ directory: String) async throws {
      let client: Client = try await Client(.fromEnvironment())
      // This read also shows that etcd has a quorum.
      let cluster = ClusterID(try await client.range(.key("any")).header.clusterID)
      let snapshots: [ReturnSnapshot] = try ReturnSnapshot.all(in: directory)
      guard let snapshot = snapshots.first(where: { $0.content.origin?.nextClusterID == cluster })
      else {
        let hasOldID: Bool = snapshots.contains { $0.content.origin?.clusterID == cluster }
        throw MigrationError.flags(
          "the running cluster \(cluster) was not restored from a snapshot in \(directory); "
            + (hasOldID
              ? "Martlet still runs, or etcd was started without its --data-dir or --wal-dir"
              : "check its flags and the endpoints")
        )
      }
      let (revision, pairs) = try snapshot.fingerprints { _ in }
      do {
        let count: Int = try await compare(
          client,
          with: pairs,
          upTo: revision,
          RangeOptions(revision: revision)
        )
        guard count == pairs.count else {
          throw MigrationError.flags("etcd has only \(count) of the snapshot's \(pairs.count) keys")
        }
        print("etcd has all \(count) keys of revision \(revision)")
      } catch {
        guard (error as? ClientError)?.code == .compacted else { throw error }
        let count: Int = try await compare(client, with: pairs, upTo: revision, RangeOptions())
        print(
          "etcd has \(count) of the \(pairs.count) keys of revision \(revision) unchanged; it has "
            + "compacted that revision, so keys that clients have changed since cannot be compared"
        )
      }
    }

    /// Returns the number of etcd's keys that were last changed up to `revision`. Throws if one differs from the snapshot.
    private static func compare(
      _ client: Client,
      with pairs: [Int: Int],
      upTo revision: Int64,
      _ options: RangeOptions
    ) async throws -> Int {
      var count: Int = 0
      for try await page in client.kv.pages(.all, options) {
        for pair in page.keyValues where pair.modRevision <= revision {
          guard pairs[pair.key.hashValue] == pair.message.hashValue else {
            throw MigrationError.flags(
              "etcd's key \(pair.keyText.debugDescription) differs from the snapshot"
            )
          }
          count += 1
        }
      }
      return count
    }
  }
}
