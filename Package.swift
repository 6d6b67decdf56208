// swift-tools-version: 6.2
import PackageDescription

// One target per layer; `Sources/README.md` says what each is for, and
// `Tests/ImportRulesTests` checks that imports only point down.

let language: [SwiftSetting] = [
  .swiftLanguageMode(.v6),
  .enableUpcomingFeature("ExistentialAny"),
  .enableUpcomingFeature("InternalImportsByDefault"),
  .enableUpcomingFeature("MemberImportVisibility"),
]

func releaseFlags(_ flags: String...) -> [SwiftSetting] {
  [.unsafeFlags(flags, .when(configuration: .release))]
}

// The optimizer takes most of a build's time, so a target gets only as much of it as it needs.
/// For the request path: calls between layers are inlined, and exclusivity is checked only in debug builds.
let fast = language + releaseFlags("-enforce-exclusivity=unchecked", "-cross-module-optimization")
/// For code that runs once per connection, file or command.
let compact = language + releaseFlags("-enforce-exclusivity=unchecked", "-Osize")
/// For code whose work does not grow with the data or the load.
let unoptimized = language + releaseFlags("-Onone", "-assert-config", "Release")
/// Omits work that no test needs: a second expansion of its macros, and what only debuggers and editors read.
let leanTest = releaseFlags(
  "-no-emit-module-separately-wmo",
  "-index-ignore-system-modules",
  "-Xfrontend",
  "-gnone",
  "-Xfrontend",
  "-disable-llvm-verify"
)
/// Optimizing a test takes longer than running it, unless it compares many random steps with a model of its own.
let unoptimizedTest = language + releaseFlags("-Onone") + leanTest
let optimizedTest = language + releaseFlags("-enforce-exclusivity=unchecked") + leanTest

// Tests of these look inside, in release builds as well: they are no part of a member's request path.
let testable: [SwiftSetting] = [.unsafeFlags(["-enable-testing"])]

let nioCore: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let nioPosix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded: Target.Dependency = .product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP1: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let nioWebSocket: Target.Dependency = .product(name: "NIOWebSocket", package: "swift-nio")
let nioTLS: Target.Dependency = .product(name: "NIOTLS", package: "swift-nio")
let nioSSL: Target.Dependency = .product(name: "NIOSSL", package: "swift-nio-ssl")
let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let metrics: Target.Dependency = .product(name: "CoreMetrics", package: "swift-metrics")
let metricsTestKit: Target.Dependency = .product(name: "MetricsTestKit", package: "swift-metrics")
let inMemoryTracing: Target.Dependency = .product(
  name: "InMemoryTracing",
  package: "swift-distributed-tracing"
)
let tracing: Target.Dependency = .product(name: "Tracing", package: "swift-distributed-tracing")
let heap: Target.Dependency = .product(name: "HeapModule", package: "swift-collections")
let serviceLifecycle: Target.Dependency = .product(
  name: "ServiceLifecycle",
  package: "swift-service-lifecycle",
  condition: .when(traits: ["ServiceLifecycleSupport"])
)
let configuration: Target.Dependency = .product(
  name: "Configuration",
  package: "swift-configuration",
  condition: .when(traits: ["ConfigurationSupport"])
)
let argumentParser = programLibrary("ArgumentParser", "swift-argument-parser")

/// A library that only programs need. An application with `traits: []` does not fetch it.
func programLibrary(_ product: String, _ package: String) -> Target.Dependency {
  .product(name: product, package: package, condition: .when(traits: ["Server"]))
}

/// The module of a layer: MartletRaft for the folder Raft. No two targets may have one name in all the packages
/// of a program, and others have a Log or a Storage, too.
func module(_ folder: String) -> String {
  folder.hasPrefix("Martlet") ? folder : "Martlet\(folder)"
}

/// What a target needs: layers by their folders, and other modules.
func needs(_ layers: [String], _ others: [Target.Dependency]) -> [Target.Dependency] {
  layers.map { .target(name: module($0)) } + others
}

/// The last component of a path such as `Consensus/Raft`.
func folder(_ path: String) -> String {
  String(path.split(separator: "/").last ?? "")
}

func layer(
  _ path: String,
  on layers: [String] = [],
  _ others: [Target.Dependency] = [],
  exclude: [String] = [],
  settings: [SwiftSetting] = fast
) -> Target {
  .target(
    name: module(folder(path)),
    dependencies: needs(layers, others),
    path: "Sources/\(path)",
    exclude: exclude,
    swiftSettings: settings
  )
}

func program(
  _ name: String,
  on layers: [String],
  _ others: [Target.Dependency] = [],
  exclude: [String] = [],
  settings: [SwiftSetting] = fast
) -> Target {
  .executableTarget(
    name: name,
    dependencies: needs(layers, others) + ["CMartletWithoutProc"],
    path: "Sources/Programs/\(name)",
    exclude: exclude,
    swiftSettings: settings
  )
}

func tests(
  _ path: String,
  on layers: [String] = [],
  _ others: [Target.Dependency] = [],
  exclude: [String] = [],
  settings: [SwiftSetting] = unoptimizedTest
) -> Target {
  .testTarget(
    name: folder(path),
    dependencies: needs(layers + ["TestSupport"], others),
    path: "Tests/\(path)",
    exclude: exclude,
    swiftSettings: settings
  )
}

let package = Package(
  name: "martlet",
  platforms: [.macOS(.v15)],
  products: [
    .library(name: "MartletClient", targets: ["MartletClient"]),
    .library(name: "MartletEnvironment", targets: ["MartletEnvironment"]),
    .library(name: "MartletServer", targets: ["MartletServer"]),
    .library(name: "MartletTesting", targets: ["MartletTesting"]),
    .executable(name: "martlet", targets: ["martlet"]),
    .executable(name: "martlet-bench", targets: ["martlet-bench"]),
    .executable(name: "martlet-sim", targets: ["martlet-sim"]),
    .executable(name: "martletctl", targets: ["martletctl"]),
    .executable(name: "martletutl", targets: ["martletutl"]),
  ],
  traits: [
    .default(enabledTraits: ["Server"]),
    .trait(name: "ConfigurationSupport", description: "A provider for swift-configuration"),
    .trait(name: "Server", description: "The programs: martletutl, martlet-bench, martlet-sim"),
    .trait(
      name: "ServiceLifecycleSupport",
      description: "The client and its long-running parts are services of swift-service-lifecycle"
    ),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
    .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
    .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
    .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.0"),
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
    .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
    .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
  ],
  targets: [
    // C
    .target(
      name: "CMartletSupport",
      path: "Sources/Support/C/CSupport",
      cSettings: Context.environment["MARTLET_COMMIT"].map {
        [.define("MARTLET_COMMIT", to: "\"\($0)\"")]
      }
    ),
    .target(
      name: "CMartletCrashReport",
      dependencies: ["CMartletSupport"],
      path: "Sources/Support/C/CCrashReport",
      linkerSettings: [.unsafeFlags(["-Xlinker", "--wrap=pthread_create"])]
    ),
    .target(name: "CMartletFibers", path: "Sources/Support/C/CFibers"),
    .target(
      name: "CMartletResolver",
      path: "Sources/Support/C/CResolver",
      linkerSettings: [.linkedLibrary("resolv")]
    ),
    .target(name: "CMartletSubreaper", path: "Sources/Support/C/CSubreaper"),
    .target(
      name: "CMartletUncheckedAccess",
      path: "Sources/Support/C/CUncheckedAccess",
      linkerSettings: [
        .unsafeFlags(
          ["-Xlinker", "--wrap=swift_beginAccess", "-Xlinker", "--wrap=swift_endAccess"],
          .when(configuration: .release)
        )
      ]
    ),
    .target(name: "CMartletWithoutProc", path: "Sources/Support/C/CWithoutProc"),
    .target(
      name: "CMartletProto",
      dependencies: ["CMartletProtobufC"],
      path: "Sources/Support/C/CProto",
      cSettings: [.headerSearchPath("required")]
    ),
    .target(
      name: "CMartletInternalProto",
      dependencies: ["CMartletProto"],
      path: "Sources/Support/C/CInternalProto",
      cSettings: [.headerSearchPath("../CProto/required")]
    ),
    .systemLibrary(
      name: "CMartletProtobufC",
      path: "Sources/Support/C/CProtobufC",
      pkgConfig: "libprotobuf-c",
      providers: [.apt(["libprotobuf-c-dev"]), .brew(["protobuf-c"])]
    ),
    .target(name: "CMartletConsolePage", path: "Sources/Support/C/CConsolePage"),
    .systemLibrary(
      name: "CMartletNghttp2",
      path: "Sources/Support/C/CNghttp2",
      pkgConfig: "libnghttp2",
      providers: [.apt(["libnghttp2-dev"]), .brew(["libnghttp2"])]
    ),
    .systemLibrary(
      name: "CMartletLMDB",
      path: "Sources/Support/C/CLMDB",
      pkgConfig: "lmdb",
      providers: [.apt(["liblmdb-dev"]), .brew(["lmdb"])]
    ),
    .target(
      name: "CMartletGuardedLMDB",
      dependencies: ["CMartletLMDB"],
      path: "Sources/Support/C/CGuardedLMDB",
      linkerSettings: [.linkedLibrary("lmdb")]
    ),
    .systemLibrary(
      name: "CMartletZlib",
      path: "Sources/Support/C/CZlib",
      pkgConfig: "zlib",
      providers: [.apt(["zlib1g-dev"]), .brew(["zlib"])]
    ),
    .systemLibrary(
      name: "CMartletZstd",
      path: "Sources/Support/C/CZstd",
      pkgConfig: "libzstd",
      providers: [.apt(["libzstd-dev"]), .brew(["zstd"])]
    ),
    .systemLibrary(
      name: "CMartletLibcrypto",
      path: "Sources/Support/C/CLibcrypto",
      pkgConfig: "libcrypto",
      providers: [.apt(["libssl-dev"]), .brew(["openssl"])]
    ),
    .target(name: "CMartletOpenSSLExit", path: "Sources/Support/C/COpenSSLExit"),
    .systemLibrary(
      name: "CMartletExpat",
      path: "Sources/Support/C/CExpat",
      pkgConfig: "expat",
      providers: [.apt(["libexpat1-dev"]), .brew(["expat"])]
    ),
    .systemLibrary(
      name: "CMartletYaml",
      path: "Sources/Support/C/CYaml",
      pkgConfig: "yaml-0.1",
      providers: [.apt(["libyaml-dev"]), .brew(["libyaml"])]
    ),
    .systemLibrary(
      name: "CMartletCrypt",
      path: "Sources/Support/C/CCrypt",
      providers: [.apt(["libcrypt-dev"])]
    ),

    // Support
    layer("Support/Base"),
    layer("Support/Bcrypt", ["CMartletCrypt"], settings: language),
    layer("Support/Compression", ["CMartletZstd"]),
    // Neither this nor X509 is optimized into targets that use NIOSSL, whose BoringSSL has OpenSSL's names.
    layer("Support/Crypto", ["CMartletLibcrypto", "CMartletOpenSSLExit"], settings: language),
    layer("Support/Events", [logging]),
    layer("Support/Files"),
    layer("Support/Flags", on: ["Base"], ["CMartletSupport"]),
    layer("Support/Injection"),
    layer("Support/JSON", on: ["Base", "Flags"]),
    layer("Support/Prometheus", on: ["Base"], [metrics]),
    layer("Support/Terminal", on: ["Base"]),
    layer("Support/Threads", on: ["Base"]),
    layer("Support/URLs", on: ["Base"], settings: compact),
    layer("Support/YAML", ["CMartletYaml"]),

    // Network
    layer(
      "Network/Credentials",
      on: ["Base", "Files", "Flags", "YAML", "TLS"],
      settings: unoptimized
    ),
    layer("Network/Discovery", on: ["Base"], ["CMartletResolver"], settings: unoptimized),
    layer("Network/EventLoops", on: ["Threads"], [nioCore, nioPosix], settings: unoptimized),
    layer("Network/HTTP2", on: ["Base"], ["CMartletNghttp2", nioCore, deque]),
    layer(
      "Network/HTTPClient",
      on: ["Base", "EventLoops", "Sockets", "Threads", "TLS", "URLs"],
      [nioCore, nioPosix, nioHTTP1],
      settings: compact + testable
    ),
    layer("Network/Proto", on: ["Base"], ["CMartletProto"]),
    layer(
      "Network/InternalProto",
      on: ["Base", "Proto"],
      ["CMartletProto", "CMartletInternalProto"]
    ),
    layer("Network/Sockets", on: ["Base"], [nioCore, nioPosix]),
    layer(
      "Network/RPC",
      on: ["Base", "HTTP2", "Proto", "Sockets"],
      ["CMartletZlib", nioCore, nioPosix, deque]
    ),
    layer(
      "Network/RPCServer",
      on: ["Base", "HTTP2", "Proto", "InternalProto", "RPC", "Sockets"],
      [nioCore, nioPosix, deque]
    ),
    layer(
      "Network/TLS",
      on: ["Base", "Crypto", "Events", "Files", "Discovery", "X509"],
      [nioCore, nioTLS, nioSSL, logging],
      settings: compact
    ),
    layer("Network/X509", ["CMartletLibcrypto", "CMartletOpenSSLExit"], settings: compact),

    // Store
    layer("Store/Auth", on: ["Base", "Proto", "InternalProto"]),
    layer(
      "Store/Storage",
      on: ["Base", "Compression", "Crypto", "Files", "Threads"],
      ["CMartletGuardedLMDB", "CMartletSupport"],
      exclude: ["FORMAT.md"]
    ),
    layer(
      "Store/MVCC",
      on: ["Base", "Injection", "Proto", "InternalProto", "Storage", "Threads"],
      ["CMartletSupport"]
    ),
    layer("Store/Lease", on: ["Base", "Injection", "MVCC"]),
    layer(
      "Store/Log",
      on: ["Base", "Crypto", "Files", "Proto"],
      ["CMartletSupport"],
      exclude: ["FORMAT.md"]
    ),
    layer(
      "Store/MemberFiles",
      on: ["Base", "Crypto", "Files", "Flags"],
      exclude: ["FORMAT.md"],
      settings: compact
    ),
    layer(
      "Store/Conversion",
      on: ["Base", "Crypto", "Files", "Storage", "MemberFiles"],
      exclude: ["README.md"],
      settings: compact
    ),
    layer("Store/Watch", on: ["Base", "Injection", "Proto", "MVCC"], [deque]),

    // Consensus
    layer("Consensus/Membership", on: ["Base", "Crypto", "Proto", "InternalProto"]),
    layer("Consensus/Raft", on: ["Base", "Injection", "Compression"], [deque]),
    layer(
      "Consensus/Replica",
      on: [
        "Base", "Injection", "Proto", "InternalProto", "Auth", "Storage", "MVCC", "Lease", "Log",
        "Membership", "Raft",
      ],
      [deque],
      exclude: ["REPAIR.md"]
    ),
    layer(
      "Consensus/Repair",
      on: [
        "Base", "Injection", "Crypto", "Files", "Proto", "InternalProto", "Storage", "MVCC", "Log",
        "MemberFiles", "Conversion", "Membership", "Raft", "Replica",
      ],
      settings: compact
    ),
    layer(
      "Consensus/Peer",
      on: [
        "Base", "Compression", "Events", "EventLoops", "HTTP2", "Proto", "InternalProto", "RPC",
        "RPCServer", "TLS", "Membership", "Raft", "Replica",
      ],
      [nioCore, nioPosix, logging, deque]
    ),

    // Backup
    layer(
      "Backup/ObjectStore",
      on: ["Base", "Crypto", "Files", "Flags", "JSON", "Threads", "TLS", "HTTPClient", "URLs"],
      ["CMartletExpat"],
      settings: compact + testable
    ),
    layer(
      "Backup/BackupFormat",
      on: [
        "Base", "Compression", "Crypto", "Threads", "ObjectStore", "Proto", "InternalProto",
        "Storage", "MVCC", "Lease", "Membership", "Raft", "Replica",
      ],
      exclude: ["FORMAT.md"]
    ),
    layer(
      "Backup/Archiver",
      on: [
        "Base", "Injection", "Crypto", "Flags", "Threads", "ObjectStore", "Proto", "InternalProto",
        "Storage", "MVCC", "BackupFormat", "Membership", "Raft", "Replica",
      ],
      [logging]
    ),
    layer(
      "Backup/Follower",
      on: [
        "Base", "Injection", "Crypto", "Threads", "ObjectStore", "Storage", "MVCC", "Lease", "Log",
        "BackupFormat", "Membership", "Raft", "Replica",
      ],
      [logging],
      settings: compact
    ),
    layer(
      "Backup/Standby",
      on: [
        "Base", "Files", "Threads", "ObjectStore", "Proto", "RPC", "Storage", "Log", "MemberFiles",
        "BackupFormat", "Follower", "Membership", "Raft", "Replica", "Configuration", "Member",
        "Repair", "Peer", "StartRules",
      ],
      [logging],
      settings: compact
    ),

    // Etcd
    layer("Etcd/BoltFile", on: ["Base", "Files"]),
    layer(
      "Etcd/EtcdFiles",
      on: [
        "Base", "Bcrypt", "Crypto", "Files", "JSON", "Proto", "InternalProto", "Auth", "Storage",
        "MVCC", "Lease", "Log", "MemberFiles", "Membership", "Raft", "Replica", "Repair", "Threads",
        "BoltFile", "Conversion",
      ],
      settings: fast + testable
    ),
    layer(
      "Etcd/OfflineTools",
      on: [
        "Base", "Crypto", "Files", "ObjectStore", "Proto", "InternalProto", "Auth", "Storage",
        "MVCC", "Lease", "Log", "MemberFiles", "Membership", "Raft", "Replica", "BackupFormat",
        "BoltFile", "EtcdFiles", "Repair", "Conversion",
      ]
    ),

    // Server
    layer(
      "Server/Configuration",
      on: [
        "Base", "Bcrypt", "Crypto", "Events", "Files", "Flags", "Terminal", "Threads", "YAML",
        "ObjectStore", "TLS", "MemberFiles", "Membership", "Replica",
      ],
      [nioCore, logging],
      settings: unoptimized
    ),
    layer(
      "Server/JSONGateway",
      on: ["Base", "Crypto", "JSON", "Proto", "InternalProto", "RPC", "RPCServer"],
      [nioCore, nioWebSocket]
    ),
    layer(
      "Server/Telemetry",
      on: [
        "Base", "Events", "Files", "Flags", "JSON", "Prometheus", "Threads", "Proto",
        "InternalProto", "RPC", "RPCServer", "MVCC", "Replica", "Configuration",
      ],
      [nioCore, logging, metrics, tracing]
    ),
    layer(
      "Server/Member",
      on: [
        "Base", "Crypto", "Events", "Files", "Flags", "Prometheus", "Threads", "Proto",
        "InternalProto", "RPC", "RPCServer", "TLS", "Auth", "Storage", "MVCC", "Lease", "Log",
        "MemberFiles", "Membership", "Raft", "Replica", "Repair", "Peer", "EtcdFiles",
        "Configuration", "Telemetry", "StartRules",
      ],
      [nioCore, nioPosix, logging, metrics]
    ),
    layer(
      "Server/Services",
      on: [
        "Base", "Bcrypt", "Crypto", "Events", "Files", "Flags", "JSON", "Threads", "Proto",
        "InternalProto", "RPC", "RPCServer", "Auth", "Storage", "MVCC", "Lease", "MemberFiles",
        "Watch", "Membership", "Raft", "Replica", "Peer", "EtcdFiles", "Configuration",
        "Enrollment", "Telemetry", "Member", "Standby", "Repair",
      ],
      [nioCore, logging, metrics, deque]
    ),
    layer(
      "Server/V2Keys",
      on: ["Base", "Flags", "JSON", "Proto", "RPC", "RPCServer"],
      exclude: ["LAYOUT.md"],
      settings: fast + testable
    ),
    layer(
      "Server/MartletServer",
      on: [
        "Base", "Crypto", "Events", "Files", "JSON", "Prometheus", "Threads", "YAML", "EventLoops",
        "Proto", "InternalProto", "RPC", "RPCServer", "TLS", "Auth", "Storage", "MVCC", "Lease",
        "Log", "MemberFiles", "Membership", "Raft", "Replica", "Peer", "EtcdFiles", "Configuration",
        "Enrollment", "JSONGateway", "Telemetry", "Member", "Services", "V2Keys", "ObjectStore",
        "BackupFormat", "Archiver", "Standby", "Startup", "Repair", "StartRules",
      ],
      [nioCore, nioPosix, logging, metrics]
    ),

    // Start
    layer(
      "Start/StartRules",
      on: [
        "Base", "Proto", "InternalProto", "Membership", "Raft", "Log", "MemberFiles", "Replica",
        "Repair", "Injection",
      ],
      settings: unoptimized
    ),
    layer(
      "Start/Startup",
      on: [
        "Base", "Flags", "Discovery", "EventLoops", "Proto", "InternalProto", "RPC", "TLS",
        "Membership", "Replica", "Peer", "Configuration", "Standby", "Enrollment", "Crypto",
        "Events", "Files", "JSON", "Sockets", "Storage", "Log", "MemberFiles", "Raft", "Repair",
        "EtcdFiles", "Member", "StartRules", "Conversion",
      ],
      [nioCore, nioPosix, logging],
      settings: unoptimized
    ),

    // Management
    layer("Management/PodRules", on: ["Base"], exclude: ["README.md"], settings: compact),
    layer(
      "Management/Enrollment",
      on: [
        "Base", "Crypto", "Files", "Flags", "Threads", "EventLoops", "Proto", "InternalProto",
        "Sockets", "RPC", "RPCServer", "TLS", "Credentials", "Auth", "MemberFiles", "Membership",
        "Raft", "Replica", "Peer", "Configuration", "Member", "Repair",
      ],
      [nioCore, nioPosix, logging],
      settings: unoptimized
    ),
    layer(
      "Management/Pod",
      on: [
        "Base", "Crypto", "Files", "Flags", "JSON", "Threads", "EventLoops", "Proto",
        "InternalProto", "Sockets", "HTTPClient", "TLS", "MemberFiles", "Membership", "PodRules",
        "Raft", "Replica", "Peer", "Configuration", "Enrollment", "Telemetry", "Member",
        "MartletServer", "ObjectStore", "EtcdFiles", "Repair",
      ],
      [nioCore, nioPosix, nioHTTP1, logging],
      settings: unoptimized + testable
    ),

    // Proxies
    layer("Proxies/ProxySupport", on: ["Flags"], [nioCore, logging]),
    layer(
      "Proxies/GRPCProxy",
      on: [
        "Base", "Events", "Flags", "JSON", "Prometheus", "Discovery", "HTTP2", "Proto", "Sockets",
        "RPC", "RPCServer", "TLS", "Storage", "ProxySupport", "URLs",
      ],
      [nioCore, logging],
      settings: fast + testable
    ),
    layer(
      "Proxies/Gateway",
      on: [
        "Base", "Events", "Flags", "Discovery", "Sockets", "RPC", "TLS", "ProxySupport", "URLs",
      ],
      [nioCore, nioPosix, nioTLS, logging],
      settings: fast + testable
    ),

    // Client
    layer(
      "Client/MartletClient",
      on: ["Base", "Crypto", "Files", "Discovery", "Proto", "Sockets", "RPC", "TLS", "URLs"],
      [nioCore, nioPosix, logging, metrics, tracing, deque, serviceLifecycle, configuration]
    ),
    layer(
      "Client/MartletEnvironment",
      on: ["Files", "Flags", "TLS", "Credentials", "MartletClient"],
      settings: unoptimized
    ),
    layer(
      "Client/KeyTools",
      on: ["Base", "Crypto", "Files", "Flags", "JSON", "YAML", "Proto", "RPC", "MartletClient"],
      settings: compact + testable
    ),
    layer(
      "Client/Apply",
      on: [
        "Base", "Files", "Flags", "JSON", "Terminal", "YAML", "Proto", "RPC", "MartletClient",
        "KeyTools",
      ],
      settings: compact + testable
    ),
    layer(
      "Client/Health",
      on: [
        "Base", "JSON", "Terminal", "Proto", "RPC", "MartletClient", "KeyTools", "Flags", "Threads",
      ],
      settings: unoptimized + testable
    ),
    layer(
      "Client/Console",
      on: [
        "Base", "Flags", "JSON", "Proto", "RPC", "RPCServer", "MartletClient", "KeyTools", "Health",
      ],
      ["CMartletConsolePage", nioCore, nioPosix],
      exclude: ["Page"],
      settings: compact + testable
    ),

    // Testing
    layer(
      "Testing/MartletTesting",
      on: ["MartletClient"],
      [.target(name: "MartletServer", condition: .when(platforms: [.linux])), nioCore, logging],
      settings: unoptimized
    ),

    // Simulator
    layer("Simulator/SimulatedDisks", on: ["Base", "Files", "Storage", "Log"]),
    layer("Simulator/PodSimulation", on: ["Base", "PodRules"], settings: compact),
    layer(
      "Simulator/Simulation",
      on: [
        "Base", "Injection", "Files", "Proto", "InternalProto", "Storage", "MVCC", "Lease", "Log",
        "Watch", "Membership", "Raft", "Replica", "Auth", "SimulatedDisks", "Crypto", "Threads",
        "ObjectStore", "BackupFormat", "Archiver", "Follower", "MemberFiles", "Repair", "Health",
        "StartRules",
      ],
      ["CMartletFibers", deque, heap, logging]
    ),

    // Programs
    program(
      "martlet",
      on: [
        "Base", "Events", "Flags", "Terminal", "EventLoops", "Sockets", "Membership", "Enrollment",
        "MartletServer", "Pod", "ProxySupport", "GRPCProxy", "Gateway", "Repair", "Startup",
      ],
      ["CMartletCrashReport", "CMartletUncheckedAccess", nioCore, nioPosix, logging],
      settings: unoptimized
    ),
    program(
      "martlet-bench",
      on: ["Base", "JSON", "Terminal", "HTTP2", "Proto", "RPC", "TLS", "MartletClient", "URLs"],
      [deque, nioCore, nioPosix, argumentParser, programLibrary("Histogram", "hdrhistogram-swift")]
    ),
    program(
      "martlet-sim",
      on: ["Injection", "PodSimulation", "Simulation"],
      [argumentParser],
      settings: unoptimized
    ),
    program(
      "martletctl",
      on: [
        "Base", "Crypto", "Files", "Flags", "JSON", "Terminal", "Threads", "Discovery", "Proto",
        "RPC", "RPCServer", "TLS", "Credentials", "MartletClient", "KeyTools", "Health", "Console",
        "Apply",
      ],
      ["CMartletCrashReport", "CMartletSubreaper", logging],
      exclude: ["README.md"],
      settings: compact + testable
    ),
    program(
      "martletutl",
      on: [
        "Base", "Crypto", "Files", "Flags", "JSON", "Terminal", "Threads", "ObjectStore", "Proto",
        "MemberFiles", "Replica", "Repair", "BackupFormat", "EtcdFiles", "OfflineTools",
        "Configuration", "MartletClient", "MartletEnvironment", "Membership", "Peer", "StartRules",
      ],
      ["CMartletCrashReport", argumentParser],
      settings: compact
    ),

    // Tests
    .target(
      name: "MartletTestSupport",
      path: "Tests/Support/TestSupport",
      swiftSettings: unoptimizedTest
    ),
    tests("Support/BaseTests", on: ["Base"]),
    tests("Support/CompressionTests", on: ["Base", "Compression"]),
    tests("Support/CryptoTests", on: ["Bcrypt", "Crypto"]),
    tests("Support/FilesTests", on: ["Files"]),
    tests("Support/FlagsTests", on: ["Flags"]),
    tests("Support/JSONTests", on: ["Base", "JSON"]),
    tests("Support/PrometheusTests", on: ["Base", "Prometheus"], [metrics]),
    tests("Support/TerminalTests", on: ["Terminal"]),
    tests("Support/ThreadsTests", on: ["Base", "Threads"]),
    tests("Support/URLsTests", on: ["URLs"]),
    tests("Support/YAMLTests", on: ["YAML"]),
    tests("Network/DiscoveryTests", on: ["Discovery"], [nioCore, nioPosix]),
    tests(
      "Network/HTTP2Tests",
      on: ["Base", "HTTP2"],
      ["CMartletNghttp2", nioCore, nioEmbedded]
    ),
    tests("Network/ProtoTests", on: ["Base", "Proto", "InternalProto"]),
    tests(
      "Network/RPCTests",
      on: ["Base", "HTTP2", "Proto", "InternalProto", "RPC", "RPCServer", "Sockets"],
      [nioCore, nioPosix]
    ),
    tests(
      "Network/TLSTests",
      on: ["TLS", "X509"],
      ["CMartletLibcrypto", nioCore, nioPosix, nioSSL, logging]
    ),
    tests("Store/AuthTests", on: ["Base", "Proto", "Auth"]),
    tests(
      "Store/ConversionTests",
      on: ["Base", "Crypto", "Files", "Storage", "MemberFiles", "Conversion"],
      ["CMartletLMDB"]
    ),
    tests("Store/LeaseTests", on: ["Base", "Lease"]),
    tests(
      "Store/LogTests",
      on: ["Base", "Crypto", "Files", "Log", "SimulatedDisks"],
      ["CMartletSupport"]
    ),
    tests("Store/MemberFilesTests", on: ["Base", "Crypto", "Files", "MemberFiles"]),
    tests(
      "Store/MVCCTests",
      on: ["Base", "Proto", "Storage", "MVCC", "SimulatedDisks"]
    ),
    tests(
      "Store/StorageTests",
      on: ["Base", "Crypto", "Threads", "Storage", "SimulatedDisks"],
      ["CMartletSupport"],
      settings: optimizedTest
    ),
    tests("Store/WatchTests", on: ["Base", "Proto", "Storage", "MVCC", "Watch", "SimulatedDisks"]),
    tests("Consensus/MembershipTests", on: ["Base", "Membership"]),
    tests(
      "Consensus/PeerTests",
      on: [
        "Base", "Compression", "Proto", "InternalProto", "RPC", "RPCServer", "Membership", "Raft",
        "Replica", "Peer",
      ],
      [nioCore, nioPosix, logging]
    ),
    // The part of RaftTests that must be optimized.
    .target(
      name: "MartletRaftSimulation",
      dependencies: needs(["Base", "Raft"], []),
      path: "Tests/Consensus/RaftSimulation",
      swiftSettings: optimizedTest + testable
    ),
    tests("Consensus/RaftTests", on: ["Base", "Raft", "RaftSimulation"], exclude: ["testdata"]),
    tests(
      "Consensus/ReplicaTests",
      on: [
        "Base", "Crypto", "Files", "ObjectStore", "Proto", "InternalProto", "Auth", "Storage",
        "MVCC", "Lease", "Log", "Membership", "Raft", "Replica", "BackupFormat", "SimulatedDisks",
      ]
    ),
    tests(
      "Consensus/RepairTests",
      on: ["Base", "Files", "Log", "MemberFiles", "Raft", "Repair"]
    ),
    tests(
      "Simulator/SimulationTests",
      on: ["Injection", "Simulation"],
      exclude: ["injected-bugs.txt"]
    ),
    tests("Backup/ObjectStoreTests", on: ["Base", "Files", "HTTPClient", "ObjectStore"]),
    tests(
      "Backup/BackupFormatTests",
      on: ["Base", "Crypto", "ObjectStore", "MVCC", "Raft", "Replica", "BackupFormat"]
    ),
    tests(
      "Backup/ArchiverTests",
      on: ["Base", "Proto", "InternalProto", "BackupFormat", "Replica", "Archiver", "Follower"]
    ),
    tests("Etcd/BoltFileTests", on: ["Base", "BoltFile"], exclude: ["testdata"]),
    tests(
      "Etcd/EtcdFilesTests",
      on: [
        "Base", "Crypto", "Files", "Proto", "InternalProto", "MVCC", "Log", "MemberFiles",
        "Membership", "Replica", "EtcdFiles", "SimulatedDisks", "Auth", "Raft", "Storage",
      ]
    ),
    tests(
      "Etcd/OfflineToolsTests",
      on: [
        "Base", "Proto", "InternalProto", "Storage", "MVCC", "BoltFile", "EtcdFiles",
        "OfflineTools", "Membership",
      ]
    ),
    tests(
      "Management/EnrollmentTests",
      on: [
        "Base", "Crypto", "Files", "Proto", "InternalProto", "Auth", "Membership", "Configuration",
        "Enrollment",
      ]
    ),
    tests(
      "Server/JSONGatewayTests",
      on: ["Base", "Proto", "RPC", "RPCServer", "JSONGateway"],
      [nioCore, nioEmbedded]
    ),
    tests(
      "Server/MartletServerTests",
      on: [
        "Base", "Crypto", "Flags", "Discovery", "HTTP2", "Proto", "InternalProto", "RPC",
        "RPCServer", "TLS", "Auth", "Storage", "MVCC", "MemberFiles", "Membership", "Raft",
        "Replica", "Peer", "Credentials", "Enrollment", "Member", "Services", "MartletServer",
        "SimulatedDisks", "Threads", "Startup",
      ],
      [nioCore, nioPosix, logging, tracing, inMemoryTracing]
    ),
    tests(
      "Start/StartRulesTests",
      on: [
        "Base", "Proto", "InternalProto", "Log", "MemberFiles", "Membership", "Raft", "Replica",
        "Repair", "SimulatedDisks", "StartRules",
      ]
    ),
    tests(
      "Management/PodTests",
      on: ["Base", "Files", "Flags", "PodRules", "PodSimulation", "Configuration", "Pod"]
    ),
    tests("Server/V2KeysTests", on: ["Proto", "RPC", "RPCServer", "V2Keys"]),
    tests(
      "Proxies/GRPCProxyTests",
      on: ["Base", "Flags", "JSON", "Proto", "RPC", "RPCServer", "ProxySupport", "GRPCProxy"],
      [nioCore, nioPosix, logging]
    ),
    tests(
      "Proxies/GatewayTests",
      on: ["Base", "Discovery", "TLS", "Gateway"],
      [nioCore, nioPosix, logging]
    ),
    tests("Client/ApplyTests", on: ["Base", "JSON", "Proto", "Auth", "Apply"]),
    tests("Client/ConsoleTests", on: ["Proto", "RPC", "RPCServer", "MartletClient", "Console"]),
    tests("Client/HealthTests", on: ["JSON", "Proto", "MartletClient", "Health"]),
    tests("Client/KeyToolsTests", on: ["Base", "Proto", "KeyTools"]),
    tests(
      "Client/MartletClientTests",
      on: [
        "TLS", "Base", "Flags", "Credentials", "Enrollment", "MartletServer", "MartletClient",
        "MartletEnvironment", "MartletTesting", "Proto", "RPC",
      ],
      [nioCore, nioPosix, logging, tracing, inMemoryTracing, metricsTestKit]
    ),
    tests("Programs/MartletctlTests", on: ["JSON", "Proto", "Credentials"], ["martletctl"]),
    tests("ImportRulesTests"),
  ]
)

// Programs of users, which the tests run: the examples and the fault test's. They see only the public API.
func userProgram(_ name: String, _ path: String) -> Target {
  .executableTarget(
    name: name,
    dependencies: ["MartletClient"],
    path: path,
    packageAccess: false,
    swiftSettings: [.swiftLanguageMode(.v6)] + releaseFlags("-Onone")
  )
}
let examples = ["job-queue", "rate-limiter"]
package.targets += examples.map {
  userProgram($0, "Sources/Client/Examples/\($0)")
}
package.targets.append(userProgram("client-fault-worker", "Tests/Client/FaultWorker"))
