import MartletFollower
import Testing

struct FollowerStatusTests {
  @Test func servingWithoutDataIsAFault() {
    var state: FollowerStatus.State = FollowerStatus().current
    #expect(state.findFault() == nil)
    state.isServable = true
    #expect(state.findFault() != nil)
  }
}
