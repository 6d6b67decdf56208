import CMartletCrashReport
import Glibc
import MartletBase
import MartletEnrollment
import MartletFlags
import MartletGRPCProxy
import MartletGateway
import MartletPod
import MartletProxySupport
import MartletServer
import MartletStartup

/// Does what the command line asks for, and returns the exit code.
func perform<Plan>(
  _ outcome: CommandOutcome<Plan>,
  serve: (Plan) async -> Int32
) async -> Int32 {
  switch outcome {
  case .serve(let plan): return await serve(plan)
  case .print(let text):
    print(text)
    return 0
  case .fail(let text, let exitCode):
    printError(text)
    return exitCode
  }
}

/// The first argument selects what to run: a gateway, a proxy, the setup of a managed member, a pod, or (by default) a server.
func run(_ arguments: [String]) async -> Int32 {
  let rest = Array(arguments.dropFirst())
  let subcommands = ["gateway", "grpc-proxy", "init", "join", "pod", "adopt", "admin-config"]
  let withoutCheck: [String] = arguments.filter { $0 != "--check" && $0 != "--check=json" }
  let isCheck: Bool = withoutCheck.count < arguments.count
  func report(_ check: StartCheck) -> Int32 {
    print(arguments.contains("--check=json") ? check.json : check.text)
    return check.passes ? 0 : 1
  }
  switch arguments.first {
  case "help" where rest.first.map(subcommands.contains) == true:
    return await run(rest + ["--help"])
  case "gateway":
    return await perform(GatewayPlan.read(rest)) { await ProxyProcess.run($0, name: "gateway") }
  case "grpc-proxy":
    return await perform(ProxyPlan.read(rest)) { await ProxyProcess.run($0, name: "grpc-proxy") }
  case "init", "join":
    let command = SetupCommand.read(withoutCheck, environment: ProcessEnvironment.variables)
    if isCheck, case .fail(let text, _) = command {
      return report(StartCheck(invalidCommand: text))
    }
    return await perform(command) {
      isCheck ? report(StartCheck(settingUp: $0)) : await ServerProcess.run(settingUp: $0)
    }
  case "pod":
    let command = PodCommand.read(rest, environment: ProcessEnvironment.variables)
    return await perform(command) { await ServerProcess.run(pod: $0) }
  case "adopt":
    let outcome = await AdoptCommand.run(rest, environment: ProcessEnvironment.variables)
    return await perform(outcome) { _ -> Int32 in }
  case "admin-config":
    let outcome = AdminConfigCommand.run(rest, environment: ProcessEnvironment.variables)
    return await perform(outcome) { _ -> Int32 in }
  case _ where isCheck:
    return report(StartCheck(arguments: withoutCheck, environment: ProcessEnvironment.variables))
  default:
    let command = ServerCommand(
      arguments: arguments,
      environment: ProcessEnvironment.variables,
      printsToTerminal: isatty(STDOUT_FILENO) == 1,
      adapt: MachineCheck.adapt
    )
    return await perform(command) { await ServerProcess.run($0) }
  }
}

EmbeddedMember.disableHugePages()
martlet_report_crashes("martlet", Release.martlet)
// A top-level `await` would park this thread in `dispatch_main`, on which valgrind crashes.
let arguments: [String] = ProcessArguments.texts
Task.detached { [arguments] in exit(await run(arguments)) }
while true { pause() }
