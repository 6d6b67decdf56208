import Glibc
import MartletMembership
import MartletStartup
import MartletTestSupport
import Testing

@Suite struct BoundSocketTests {
  private func bind(_ port: Int) throws -> BoundSocket {
    try #require(BoundSocket(at: try ServerURL("http://127.0.0.1:\(port)")))
  }

  /// The copy is that of a child process between `fork` and `exec`.
  @Test func aReservationEndsAlthoughItsDescriptorHasACopy() throws {
    let port = try freePort()
    var socket: BoundSocket? = try bind(port)
    #expect(socket?.reserve() == 0)
    let copy = fcntl(try #require(socket?.descriptor), F_DUPFD_CLOEXEC, 0)
    try #require(copy >= 0)
    defer { close(copy) }
    #expect(try bind(port).reserve() == EADDRINUSE)
    socket = nil
    #expect(try bind(port).reserve() == 0)
  }
}
