import MartletBase
import Testing

struct MemoryLimitTests {
  private static let unified = "30 20 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
  private static let unlimited = "9223372036854771712\n"

  private static func limit(_ cgroup: String?, _ mounts: String?, _ files: [String: String]) -> Int?
  {
    var files = files
    files["/proc/self/cgroup"] = cgroup
    files["/proc/self/mountinfo"] = mounts
    return SystemLimits(physicalBytes: -1, onlineProcessors: 1) { files[$0] }.memoryBytes
  }

  @Test func theLowestAncestorCountsInVersion2() {
    var files = [
      "/cg/a/b/memory.max": "max\n", "/cg/a/memory.max": "500\n", "/cg/c/memory.max": "1\n",
    ]
    #expect(Self.limit("0::/a/b\n", Self.unified, files) == 500)
    files["/cg/a/b/memory.high"] = "400\n"
    #expect(Self.limit("0::/a/b\n", Self.unified, files) == 400)
    #expect(Self.limit("0::/\n", Self.unified, files) == nil)
    #expect(Self.limit("0::/\n", Self.unified, ["/cg/memory.max": "300\n"]) == 300)
  }

  @Test func version1IsFoundBesideOtherControllers() {
    let mounts =
      Self.unified + "31 20 0:27 / /cpu rw - cgroup cgroup rw,cpu\n"
      + "32 20 0:28 / /my\\040memory rw - cgroup cgroup rw,blkio,memory\n"
    let cgroup = "3:cpu:/other\n2:blkio,memory:/a/b:c\n0::/\n"
    var files = ["/my memory/a/b:c/memory.limit_in_bytes": Self.unlimited]
    #expect(Self.limit(cgroup, mounts, files) == nil)
    files["/my memory/a/memory.limit_in_bytes"] = "600\n"
    #expect(Self.limit(cgroup, mounts, files) == 600)
  }

  @Test func aContainerOfVersion1InheritsFromAncestorsThatItCannotSee() {
    let mounts = "32 20 0:28 /pod/box /m ro - cgroup cgroup rw,memory\n"
    let files = [
      "/m/memory.limit_in_bytes": Self.unlimited,
      "/m/memory.stat": "cache 5\nhierarchical_memory_limit 700\ntotal_cache 6\n",
    ]
    #expect(Self.limit("2:memory:/pod/box\n", mounts, files) == 700)
    #expect(Self.limit("2:memory:/elsewhere\n", mounts, files) == nil)
  }

  @Test func missingAndMalformedFilesAreTolerated() {
    #expect(Self.limit(nil, nil, ["/sys/fs/cgroup/memory.max": "800\n"]) == 800)
    #expect(Self.limit("::\n:", "- -\n1 2 3 \\ \\9 6 - cgroup2 a b", [:]) == nil)
    #expect(Self.limit("0::/\n", Self.unified, ["/cg/memory.max": "-5 0 many"]) == nil)
  }

  @Test func memTotalShowsTheLimitOfAHiddenParent() {
    let files = ["/proc/meminfo": "MemTotal:         131072 kB\nMemFree: 5 kB\n"]
    let limits = SystemLimits(physicalBytes: 8 << 30, onlineProcessors: 1) { files[$0] }
    #expect(limits.memoryBytes == 128 << 20)
    let machine = SystemLimits(physicalBytes: 8 << 30, onlineProcessors: 1) { _ in nil }
    #expect(machine.memoryBytes == 8 << 30)
  }

  @Test func aStatedLimitLowersTheSystemsButDoesNotRaiseIt() {
    let system = SystemLimits(memoryBytes: 1 << 30)
    let limits: [Int?] = [0, 128 << 20, 2 << 30, .max].map {
      MemoryPlan(system, statedBytes: $0).limitBytes
    }
    #expect(limits == [1 << 30, 128 << 20, 1 << 30, 1 << 30])
    #expect(MemoryPlan(system, statedBytes: 128 << 20).processLimitBytes == 128 << 20)
    #expect(
      MemoryPlan(system, statedBytes: 128 << 20, isEmbedded: true).processLimitBytes == 1 << 30
    )
  }
}
