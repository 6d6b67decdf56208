import MartletBase
import Testing

struct ProcessorLimitTests {
  private func count(online: Int, reading read: SystemLimits.Reader) -> Int {
    SystemLimits(physicalBytes: -1, onlineProcessors: online, reading: read).processorCount
  }

  @Test func theLowestAncestorCountsInVersion2() {
    var files = [
      "/proc/self/cgroup": "0::/a/b\n",
      "/proc/self/mountinfo": "30 20 0:26 / /cg rw - cgroup2 cgroup2 rw\n",
      "/cg/a/b/cpu.max": "max 100000\n", "/cg/a/cpu.max": "250000 100000\n",
    ]
    #expect(count(online: 64) { files[$0] } == 3)
    #expect(count(online: 2) { files[$0] } == 2)
    files["/cg/a/b/cpu.max"] = "1000 100000\n"
    #expect(count(online: 64) { files[$0] } == 1)
  }

  @Test func version1SharesItsHierarchy() {
    let files = [
      "/proc/self/cgroup": "4:cpuset:/other\n3:cpu,cpuacct:/a\n",
      "/proc/self/mountinfo": "31 20 0:27 / /cg rw - cgroup cgroup rw,cpu,cpuacct\n",
      "/cg/cpu.cfs_quota_us": "-1\n", "/cg/cpu.cfs_period_us": "100000\n",
      "/cg/a/cpu.cfs_quota_us": "400000\n", "/cg/a/cpu.cfs_period_us": "100000\n",
    ]
    #expect(count(online: 64) { files[$0] } == 4)
  }

  @Test func theAffinityCounts() {
    let files = [
      "/proc/self/status": "Name:\tx\nCpus_allowed:\t1,000000f0\nCpus_allowed_list:\t4-7,32\n"
    ]
    #expect(count(online: 64) { files[$0] } == 5)
    #expect(count(online: 64) { _ in nil } == 64)
    #expect(count(online: -1) { _ in nil } == 1)
  }
}
