import MartletConfiguration
package import MartletEnrollment
import MartletServices
package import MartletStartup

extension StartCheck {
  /// Checks a start with this command line and environment.
  package init(arguments: [String], environment: [String: String]) {
    do {
      self = try StartCheck(
        LoadedConfiguration(
          checking: arguments,
          environment: environment,
          adapt: MachineCheck.adapt
        )
      )
    } catch {
      self = StartCheck(failing: error)
    }
  }

  /// Checks `martlet init` or `martlet join`, without using the token.
  package init(settingUp command: SetupCommand) {
    do {
      let preview: MemberSetup.Preview = try MemberSetup(command).preview()
      var check = try StartCheck(preview.configuration)
      check.noteSetup(preview.failures, joins: preview.joins)
      self = check
    } catch {
      self = StartCheck(failing: error)
    }
  }

  private init(_ loaded: LoadedConfiguration) throws(ConfigurationError) {
    let resolved: ResolvedConfiguration = try loaded.configuration.resolve()
    self.init(
      resolved,
      loaded.notices,
      [{ _ = try TokenProvider(resolved.source) }, resolved.checkBackupFiles]
    )
  }
}
