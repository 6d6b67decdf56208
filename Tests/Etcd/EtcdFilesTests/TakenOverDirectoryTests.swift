import Foundation
import MartletBase
import MartletMemberFiles
import Testing

@testable import MartletEtcdFiles

/// The record of a take-over in a data directory.
@Suite final class TakenOverDirectoryTests {
  private let path = NSTemporaryDirectory() + "etcd-directory-\(UInt64.random(in: 0 ... .max))"

  init() throws {
    try FileManager.default.createDirectory(
      atPath: path + "/member/wal",
      withIntermediateDirectories: true
    )
  }

  deinit {
    try? FileManager.default.removeItem(atPath: path)
  }

  private func write(_ text: String, to name: String) throws {
    try text.write(toFile: "\(path)/member/\(name)", atomically: false, encoding: .utf8)
  }

  @Test func anAbandonedTakeOverLeavesOnlyEtcdsFiles() throws {
    let directory = try DataDirectory(path: path, takesOver: true)
    #expect(try directory.takenOverTransaction() == nil)
    try directory.writeTakenOver()
    #expect(try directory.takenOverTransaction() == 0)
    try write("database transaction \n", to: "ETCD")
    #expect(throws: DataDirectoryError.identityDamaged(file: "\(path)/member/ETCD")) {
      try directory.takenOverTransaction()
    }
    directory.abandonTakeOver()
    #expect(try FileManager.default.contentsOfDirectory(atPath: path + "/member") == ["wal"])
    #expect(throws: DataDirectoryError.belongsToEtcd(path)) { try DataDirectory(path: self.path) }
  }

  @Test func aFileThatEtcdChangedLaterIsDetected() throws {
    try write("taken over", to: "wal/0.wal")
    let directory = try DataDirectory(path: path, takesOver: true)
    try directory.writeTakenOver()
    try directory.writeIdentity(memberID: MemberID(1), clusterID: ClusterID(2))
    directory.close()
    try write("taken over", to: "wal/copy.wal")
    try DataDirectory.openChecked(path: path, logPath: nil).close()
    try write("written by etcd later", to: "wal/0.wal")
    #expect(throws: DataDirectoryError.etcdWentOn(path, file: "\(path)/member/wal/0.wal")) {
      try DataDirectory.openChecked(path: self.path, logPath: nil)
    }
  }
}
