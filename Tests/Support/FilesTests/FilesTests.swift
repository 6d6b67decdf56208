import Glibc
import MartletFiles
import Testing

@Suite struct FilesTests {
  private let folder: Folder

  init() throws {
    folder = try Folder()
  }

  @Test(arguments: [("a", "."), ("a/b", "a"), ("/a", "/"), ("/a/b//", "/a"), ("/", "/"), ("", ".")])
  func parent(path: String, parent: String) {
    #expect(Files.parent(of: path) == parent)
  }

  @Test(arguments: [0, 1, 65535, 65536, 65537, 150_000, 150_001, Int.max])
  func aReadIsBounded(bytesMax: Int) throws {
    let bytes = (0..<150_000).map { UInt8($0 % 251) }
    try OpenFile(creating: folder["file"]).write(bytes)
    #expect(try Files.read(folder["file"], bytesMax: bytesMax) == Array(bytes.prefix(bytesMax)))
    let rest = try OpenFile(reading: folder["file"]).read(bytesMax: bytesMax, at: 7)
    #expect(rest == Array(bytes.dropFirst(7).prefix(bytesMax)))
  }

  @Test func onlyAMissingFileReadsAsNil() throws {
    #expect(try Files.read(folder["none"], bytesMax: 1) == nil)
    let error = #expect(throws: FileError.self) { try Files.read(folder.path, bytesMax: 1) }
    #expect(error?.description == "reading \(folder.path) failed: Is a directory")
  }

  @Test func writesWithAnOffsetDoNotMoveTheFileOffset() throws {
    let file = try OpenFile(creating: folder["file"])
    try file.write(Array("abc".utf8))
    try Array("X".utf8).withUnsafeBytes { try file.write($0, at: 1) }
    try file.write(Array("d".utf8))
    #expect(try folder.text(of: "file") == "aXcd")
    #expect(try file.size() == 4)
    #expect(try file.isRegular && !OpenFile(reading: folder.path).isRegular)
  }

  @Test func aLockIsHeldUntilTheFileIsClosed() throws {
    let lock = try OpenFile(locking: folder["lock"])
    // Like a child process between fork and exec.
    let inherited = dup(lock.descriptor)
    defer { close(inherited) }
    try OpenFile(reading: folder["lock"]).close()
    for _ in 1...2 {
      let error = #expect(throws: FileError.self) { try OpenFile(locking: folder["lock"]) }
      #expect(error?.isLocked == true)
    }
    lock.close()
    try OpenFile(locking: folder["lock"]).close()
  }

  @Test func directoriesAreCreatedWithTheirParents() throws {
    for _ in 1...2 { try Files.createDirectories(folder["a/b/c/"]) }
    for name in ["a", "a/b", "a/b/c"] { #expect(folder.permissions(of: name) == 0o700) }
  }

  @Test func aLinkWithoutATargetIsNoDirectory() throws {
    #expect(symlink("none", folder["link"]) == 0)
    #expect(Files.isTaken(folder["link"]) && !Files.exists(folder["link"]))
    #expect(throws: FileError(operation: .createDirectory, path: folder["link"], code: EEXIST)) {
      try Files.createDirectories(folder["link/a"])
    }
  }

  @Test func removingATreeFollowsNoLink() throws {
    for name in ["tree/deep", "kept"] {
      try Files.createDirectories(folder[name])
      try folder.write("x", to: "\(name)/file")
    }
    for name in ["tree/link", "link"] { #expect(symlink(folder["kept"], folder[name]) == 0) }
    for name in ["tree", "link", "none"] { Files.removeTree(folder[name]) }
    #expect(try Files.list(folder.path) == ["kept"])
    #expect(try folder.text(of: "kept/file") == "x")
  }
}
