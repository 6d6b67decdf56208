// swift-tools-version: 6.2
import PackageDescription

let programs = ["job-queue", "rate-limiter"]

let package = Package(
  name: "examples",
  platforms: [.macOS(.v15)],
  dependencies: [.package(name: "martlet", path: "../../..")],
  targets: programs.map {
    .executableTarget(
      name: $0,
      dependencies: [.product(name: "MartletClient", package: "martlet")],
      path: $0
    )
  }
)
