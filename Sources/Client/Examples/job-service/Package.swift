// swift-tools-version: 6.2
import PackageDescription

let package = Package(
  name: "job-service",
  platforms: [.macOS(.v15)],
  dependencies: [
    .package(
      name: "martlet",
      path: "../../../..",
      traits: ["ConfigurationSupport", "ServiceLifecycleSupport"]
    ),
    .package(url: "https://github.com/apple/swift-configuration", from: "1.4.0"),
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
  ],
  targets: [
    .executableTarget(
      name: "JobService",
      dependencies: [
        .product(name: "Configuration", package: "swift-configuration"),
        .product(name: "Hummingbird", package: "hummingbird"),
        .product(name: "MartletClient", package: "martlet"),
        .product(name: "MartletEnvironment", package: "martlet"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ]
    ),
    .testTarget(
      name: "JobServiceTests",
      dependencies: [
        "JobService",
        .product(name: "Configuration", package: "swift-configuration"),
        .product(name: "ConfigurationTesting", package: "swift-configuration"),
        .product(name: "MartletTesting", package: "martlet"),
      ]
    ),
  ]
)
