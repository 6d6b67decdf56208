import MartletBase
import MartletFiles
import MartletMemberFiles
import MartletRaft
import MartletRepair
import Testing

/// A data directory whose files only hold a word.
private final class Folder {
  let path: String
  let directory: DataDirectory
  let steps: RepairSteps

  static let names = ["db/store.mdb", "log/0000000000000001.log", "log/0000000000000002.log"]
  static let state = RepairState(
    term: Term(3),
    last: LogPosition(term: Term(2), index: LogIndex(9))
  )

  init() throws {
    path = try Files.createTemporaryDirectory(prefix: "/tmp/martlet-repair-")
    directory = try DataDirectory(path: path)
    steps = RepairSteps(directory)
  }

  deinit { Files.removeTree(path) }

  func file(_ name: String, in place: String) -> String {
    let parts = name.split(separator: "/")
    return "\(path)/member/\(parts[0])/\(place)/\(parts[1])"
  }

  func fill(_ place: String, with word: String) throws {
    for name in Self.names {
      try Files.createDirectories(Files.parent(of: file(name, in: place)))
      try AtomicFile.replace(file(name, in: place), with: Array(word.utf8))
    }
  }

  /// The word in all files of a place; nil if they differ, or one is missing.
  func word(in place: String) throws -> String? {
    let contents = Set(try Self.names.map { try Files.read(file($0, in: place), bytesMax: 100) })
    guard contents.count == 1, let bytes = contents.first ?? nil else { return nil }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Records `first`, and stops as if killed in the step `last`, after `moved` of its files.
  func interrupt(
    _ first: RepairRecord,
    in last: RepairRecord.Step,
    after moved: Int,
    from source: String,
    to target: String
  ) throws {
    var fields = first.fields
    if first.step != last { try steps.moveFiles(for: first) }
    fields["step"] = last.rawValue
    try steps.files.record.write(fields)
    if moved > Self.names.count { return try steps.moveFiles(for: #require(steps.record)) }
    for name in Self.names.prefix(moved) {
      try Files.createDirectories(Files.parent(of: file(name, in: target)))
      try Files.move(file(name, in: source), to: file(name, in: target))
    }
  }
}

@Suite struct RepairStepsTests {
  private static let damaged = SetAsideLabel(.damaged, "a bad page", isEncrypted: false)
  private static let outvoted = SetAsideLabel(.outvoted, "another hash", isEncrypted: true)

  @Test func filesMoveOnlyAfterAnOffer() throws {
    let folder = try Folder()
    try folder.fill(".", with: "old")
    try folder.steps.write(RepairRecord(Self.outvoted, Folder.state, interrupting: nil))
    #expect(try folder.steps.complete()?.step == .wait)
    // Damage in the staged files changes nothing about the others.
    try folder.steps.write(RepairRecord(Self.damaged, .unknown, interrupting: folder.steps.record))
    let record = try #require(try folder.steps.complete())
    #expect(record.label == Self.outvoted && record.state == .unknown)
    #expect(try folder.word(in: ".") == "old" && folder.steps.setAside.names().isEmpty)
  }

  @Test(arguments: [RepairRecord.Step.setAside, .adopt], 0...4)
  func aSecondRepairKeepsEarlierFilesAfterAnyKill(step: RepairRecord.Step, moved: Int) throws {
    let folder = try Folder()
    try folder.fill("damaged", with: "first")
    try folder.fill(".", with: "second")
    try folder.steps.write(RepairRecord(Self.outvoted, Folder.state, interrupting: nil))
    let waiting = try #require(try folder.steps.complete())
    try folder.fill(DataDirectory.stagingName, with: "staged")
    let record = try waiting.accepting(existing: folder.steps.setAside.names())
    let (source, target) = step == .adopt ? (DataDirectory.stagingName, ".") : (".", "damaged-2")
    try folder.interrupt(record, in: step, after: moved, from: source, to: target)
    let completed = try #require(try folder.steps.complete())
    #expect(completed.step == .receive && completed.state == Folder.state)
    let words = try ["damaged", "damaged-2", "."].map(folder.word)
    #expect(words == ["first", "second", "staged"])
    #expect(try folder.steps.setAside.copies().map(\.label.reason) == [.unknown, .outvoted])
    #expect(!folder.steps.setAside.hasStagedFiles)
  }

  @Test(arguments: [RepairRecord.Step.displace, .putBack], 0...4)
  func filesArePutBackAfterAnyKill(step: RepairRecord.Step, moved: Int) throws {
    let folder = try Folder()
    try folder.fill("damaged", with: "old")
    try folder.fill(".", with: "new")
    let record = RepairRecord.puttingBack(
      .first,
      settingAside: Self.damaged,
      Folder.state,
      interrupting: nil,
      existing: [.first]
    )
    let (source, target) = step == .putBack ? ("damaged", ".") : (".", "damaged-2")
    try folder.interrupt(record, in: step, after: moved, from: source, to: target)
    let completed = try #require(try folder.steps.complete())
    #expect(completed.step == .restored && completed.state == Folder.state)
    let words = try [".", "damaged-2"].map(folder.word)
    #expect(words == ["old", "new"])
    #expect(try folder.steps.setAside.copies().map(\.label.reason) == [.operatorRequest])
  }

  @Test func filesOfOthersStay() throws {
    let folder = try Folder()
    try folder.fill(".", with: "old")
    let other = folder.file("log/server.log", in: ".")
    try AtomicFile.replace(other, with: [1])
    try folder.steps.setAside.setAside(as: .first, Self.damaged)
    try folder.steps.setAside.delete(.first)
    #expect(try folder.steps.setAside.names().isEmpty)
    #expect(Files.exists(other))
  }

  @Test(arguments: [("set-aside", "state"), ("discard", "state"), ("wait", "bounds")])
  func aRecordOfAnEarlierReleaseWaitsForAnOffer(step: String, field: String) throws {
    let folder = try Folder()
    try folder.fill(".", with: "old")
    let state = try #require(
      RepairRecord(Self.damaged, Folder.state, interrupting: nil).fields["state"]
    )
    try folder.steps.files.record.write(["step": step, field: state, "damage": "a bad page"])
    let record = try #require(try folder.steps.complete())
    #expect(record.step == .wait && record.state == Folder.state)
    #expect(try folder.word(in: ".") == "old")
  }

  @Test func onlyDamagedFilesWithAnotherCopyAreDeleted() {
    var copies: [SetAsideCopy] = []
    for reason in [
      SetAsideReason.damaged, .outvoted, .damaged, .diverged, .operatorRequest, .unknown,
    ] {
      let name = SetAsideName(after: copies.map(\.name))
      copies.append(SetAsideCopy(name, SetAsideLabel(reason, "", isEncrypted: false)))
    }
    func deleted(_ proof: SetAsidePolicy.Proof, space: Bool = false, key: Bool = false) -> [String]
    {
      SetAsidePolicy(proof: proof, needsSpace: space, isEncrypted: key)
        .deletable(among: copies).map(\.description)
    }
    let both = ["damaged", "damaged-3"]
    #expect(deleted(.nothing, space: true, key: true).isEmpty)
    #expect(deleted(.leader, key: true).isEmpty)
    #expect(deleted(.leader, space: true) == both)
    #expect(deleted(.ownStore) == ["damaged"])
    #expect(deleted(.ownStore, space: true) == both)
    #expect(deleted(.ownStore, key: true) == both)
  }
}
