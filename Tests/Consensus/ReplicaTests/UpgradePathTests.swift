import MartletBase
import MartletReplica
import Testing

struct UpgradePathTests {
  @Test(arguments: [nil, "", "0.3.0", "0.6.0", "0.6.12", "unknown"])
  func aPeerBeforeThePreviousReleaseIsRefused(release: String?) {
    let objection = UpgradePath.objection(toRelease: release, offering: .minimum, at: .minimum)
    #expect(objection == UpgradePath.oldPeer)
  }

  @Test(arguments: ["0.7.0", "0.7.1", Release.martlet, "0.10.0", "1.0.0-rc.1"])
  func laterPeersAreAccepted(release: String) {
    #expect(UpgradePath.objection(toRelease: release, offering: .minimum, at: .initial) == nil)
  }

  @Test func aLowOfferCountsOnlyUntilTheLevelIsReached() {
    let low = FeatureLevel(7)
    #expect(
      UpgradePath.objection(toRelease: "0.7.0", offering: low, at: low) == UpgradePath.lowLevel
    )
    #expect(UpgradePath.objection(toRelease: "0.7.0", offering: low, at: .minimum) == nil)
  }
}
