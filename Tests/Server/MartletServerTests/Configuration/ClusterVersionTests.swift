import MartletServer
import Testing

@Suite("Versions of downgrades")
struct ClusterVersionTests {
  @Test(
    "what etcd takes for a version",
    arguments: [
      ("3.5", "3.5"), ("3.5.0", "3.5"), ("3.5.99", "3.5"), ("3.5.0-rc.1", "3.5"),
      ("3.5.0+build", "3.5"), ("10.20", "10.20"),
    ]
  )
  func accepted(_ text: String, _ version: String) {
    #expect(ClusterVersion(text).map { "\($0)" } == version)
  }

  @Test(
    "and what not",
    arguments: [
      "", "3", "3.", ".5", "3.5.", "3.5.0.1", "v3.5", "3.5-rc", "a.b", "3.-5", "3.5.0-",
      "99999999999999999999.1", "3 .5", "٣.٥",
    ]
  )
  func refused(_ text: String) {
    #expect(ClusterVersion(text) == nil)
  }
}
