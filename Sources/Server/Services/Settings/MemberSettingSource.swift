package import MartletConfiguration
package import MartletProto

/// The part of a member that acts on the cluster's settings. Thread-safe.
package protocol MemberSettingSource: Sendable {
  /// The values in use now.
  var effective: EffectiveSettings { get }

  /// Waits briefly until the member has acted on the table of that version, and describes the values in use.
  func report(after version: UInt64) async -> Martletpb.MemberSettings

  /// Why the member could not use a value, given the table of that version; nil if it could, or has its own flag.
  func refusal(of proposed: Martletpb.Setting, after version: UInt64) async -> String?
}

extension Martletpb.MemberSettings {
  package init(_ effective: EffectiveSettings, of id: UInt64) {
    let values: [Martletpb.EffectiveSetting] = ClusterSetting.allCases.map { setting in
      let value = effective[setting]
      let source: Martletpb.EffectiveSetting.Source =
        switch value.source {
        case .standard: .default
        case .setting: .setting
        case .flag: .flag
        }
      return Martletpb.EffectiveSetting(
        name: setting.name,
        value: value.text,
        source: source,
        overrides: value.overrides,
        problem: value.problem ?? ""
      )
    }
    let own = effective.configuration
    self.init(id: id, name: own.name, values: values, directories: own.settingDirectories)
  }
}
