import Foundation
import MartletBase
import MartletTestSupport
import Testing

@Suite(.tags(.threads))
struct ThreadConfinementTests {
  final class Confined: Sendable {
    let confinement = ThreadConfinement()
  }

  @Test func onlyTheFirstThreadOwnsTheObject() async {
    let object = Confined()
    #expect(object.confinement.claim() == true)
    #expect(object.confinement.claim() == true)
    let isOwner = await withCheckedContinuation { continuation in
      Thread.detachNewThread { continuation.resume(returning: object.confinement.claim()) }
    }
    #expect(!isOwner)
  }
}
