import MartletBase
import MartletCrypto
import MartletFiles
import MartletMemberFiles
import Testing

@Suite struct DataKeyTests {
  private let folder: Folder
  private let file = "data/member/DATA-KEY"
  private let store = "data/member/db/store.mdb"
  private var path: String { folder["data"] }

  init() throws {
    folder = try Folder()
    for name in ["a", "b", "c"] { try KeyFile.generate(at: folder[name]) }
  }

  private func keyring(_ name: String) -> Keyring { Keyring(path: folder[name]) }

  /// Opens the directory as a member does, and returns the data key.
  @discardableResult
  private func start(_ keyring: Keyring?) throws -> [UInt8]? {
    let directory = try DataDirectory(path: path)
    defer { directory.close() }
    let key = try directory.prepareDataKey(with: keyring)
    if directory.identity == nil {
      try directory.writeIdentity(memberID: MemberID(1), clusterID: ClusterID(2))
    }
    try folder.write([1], to: store)
    return key?.bytes
  }

  private func rotate(_ old: String, _ new: String) throws -> Bool {
    try DataDirectory.rotateKey(
      path: path,
      from: KeyFile(reading: folder[old]),
      to: KeyFile(reading: folder[new])
    )
  }

  @Test(arguments: [false, true]) func aKeyMarksTheIdentity(existed: Bool) throws {
    if existed { #expect(try start(nil) == nil) }
    let key = try #require(try start(keyring("a")))
    #expect(try start(keyring("a")) == key)
    let identity = try #require(try DataDirectory(path: path).identity)
    #expect(identity.format == 8 && identity.isEncrypted && identity.memberID == MemberID(1))
    #expect(try folder.read(file)?.firstRange(of: key) == nil)
  }

  @Test func aMissingOrWrongKeyIsNoDamageAndChangesNothing() throws {
    try start(keyring("a"))
    var content = try #require(try folder.read(file))
    content[20] ^= 1
    try folder.write(content, to: file)
    let wrong = DataDirectoryError.wrongKey(path, keyFile: folder["b"])
    #expect(throws: DataDirectoryError.keyRequired(path)) { try start(nil) }
    #expect(throws: wrong) { try start(keyring("b")) }
    #expect(!wrong.isDamage && !DataDirectoryError.keyRequired(path).isDamage)
    #expect(try folder.read(file) == content)
  }

  @Test func damageToOneCopyIsRepaired() throws {
    let key = try start(keyring("a"))
    let intact = try #require(try folder.read(file))
    let zeros = [UInt8](repeating: 0, count: 4096)
    var variants: [[UInt8]] = [
      zeros + Array(intact[4096...]), Array(intact[..<4096]) + zeros, Array(intact[..<100]),
    ]
    for offset in [0, 8, 16, 40, 75, 83, 84, 4096, 4140, 8191] {
      variants.append(intact)
      variants[variants.count - 1][offset] ^= 0x10
    }
    for variant in variants {
      try folder.write(variant, to: file)
      #expect(try start(keyring("a")) == key)
      #expect(try folder.read(file) == intact)
    }
  }

  @Test(arguments: [false, true]) func aLostDataKeyIsDamageWhileThereAreRecords(
    isRemoved: Bool
  ) throws {
    let key = try start(keyring("a"))
    try isRemoved ? Files.remove(folder[file]) : folder.write([0, 0], to: file)
    let damage: DataDirectoryError =
      isRemoved ? .dataKeyMissing(file: folder[file]) : .dataKeyDamaged(file: folder[file])
    #expect(damage.isDamage)
    #expect(throws: damage) { try start(keyring("a")) }
    #expect(throws: DataDirectoryError.keyRequired(path)) { try start(nil) }
    let segment = folder["data/member/log/0000000000000001.log"]
    try Files.move(folder[store], to: segment)
    #expect(throws: damage) { try start(keyring("a")) }
    try Files.remove(segment)
    #expect(throws: DataDirectoryError.keyRequired(path)) { try start(nil) }
    let new = try #require(try start(keyring("a")))
    #expect(try new != key && new == start(keyring("a")))
  }

  @Test func aRunningMemberRestoresTheFileFromMemory() throws {
    let key = try start(keyring("a"))
    let directory = try DataDirectory(path: path)
    try directory.prepareDataKey(with: keyring("a"))
    #expect(try !directory.repairDataKeyFile())
    #expect(try rotate("a", "b"))
    try Files.move(folder["b"], to: folder["a"])
    try Files.remove(folder[file])
    #expect(try directory.repairDataKeyFile())
    directory.close()
    #expect(try start(keyring("a")) == key)
  }

  @Test func rotationKeepsTheDataKey() throws {
    let running = keyring("a")
    let key = try start(running)
    #expect(throws: DataDirectoryError.wrongKey(path, keyFile: folder["c"])) {
      try rotate("c", "b")
    }
    #expect(throws: DataDirectoryError.self) { try rotate("a", "a") }
    try folder.write([1], to: file + ".tmp")
    #expect(try rotate("a", "b"))
    #expect(try !rotate("a", "b"))
    // A restart within the process neither fails nor undoes the rotation.
    #expect(try start(running) == key)
    #expect(throws: DataDirectoryError.wrongKey(path, keyFile: folder["a"])) {
      try start(keyring("a"))
    }
    #expect(try start(keyring("b")) == key)
  }

  @Test func aPlainDirectoryIsNotRotated() throws {
    try start(nil)
    #expect(throws: DataDirectoryError.notEncrypted(path)) { try rotate("a", "b") }
  }

  @Test func anInterruptedFirstStartDoesNotBindTheDirectoryToItsKey() throws {
    for name in ["a", "b"] { try DataDirectory(path: path).prepareDataKey(with: keyring(name)) }
    #expect(try start(nil) == nil)
    #expect(try start(nil) == nil)
  }
}
