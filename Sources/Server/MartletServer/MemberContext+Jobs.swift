import MartletConfiguration
import MartletEnrollment
import MartletMember
import MartletMemberFiles
import MartletServices
import MartletStandby
import MartletTelemetry
import MartletThreads

extension MemberContext {
  /// The background jobs of these parts. Most of them maintain or verify the files.
  func jobs(_ source: ServerConfiguration) -> [BackgroundJobs.Job] {
    let checker = StoreChecker(local, hasher: hasher)
    let defragmenter = Defragmenter(
      storage: files.storage,
      directory: files.directory.databasePath,
      metrics: metrics,
      logger: logger
    )
    var jobs: [BackgroundJobs.Job] = [
      checker.followUp,
      DiskGauges(files.directory, metrics: metrics).run,
      space.run,
      memoryMonitor.run,
      { [quota] in await defragmenter.run(quota: quota) },
      StoreConverter(files.base, below: files.storage, of: local).run,
    ]
    if let registrar { jobs.append(registrar.keeper.run) }
    if let standby { jobs.append(standby.run) }
    if source.scrubInterval > .zero {
      jobs.append { [scrubber] in await scrubber.run(every: source.scrubInterval) }
    }
    if source.corruptCheckTime > .zero {
      jobs.append { await checker.run(every: source.corruptCheckTime) }
    }
    if FeatureGates.isOn(FeatureGates.compactHashCheck, in: source.featureGates) {
      jobs.append { await checker.runAfterCompactions(every: source.compactHashCheckTime) }
    }
    return jobs
  }
}
