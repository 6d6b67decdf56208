import MartletBase
import MartletReplica
import MartletStorage

// The calls of a replica from the threads of a `SimulatedProcess`. They return nil or false if the life or the process ends.
extension SimulatedMember {
  func call<Response>(_ call: ReplicaCall<Response>, from process: SimulatedProcess) -> Response? {
    process.block(orElse: nil) { resume in
      let resume = Confined(resume)
      // A thread is sometimes not scheduled for a while, in which the replica advances.
      let isDelayed: Bool = simulation.isFaulty && simulation.random.oneIn(20)
      later(isDelayed ? simulation.milliseconds(1, 400) : 10_000) { member in
        call.responding { resume.value($0) }.answer(by: member.machine)
      }
    }
  }

  func flush(from process: SimulatedProcess) throws(StorageError) -> Bool {
    let result: Result<Void, FlushError> = process.block(orElse: .failure(.stopped)) { resume in
      later(0) { $0.driver.whenFlushed(resume) }
    }
    switch result {
    case .success: return true
    case .failure(.storage(let error)): throw error
    case .failure(.stopped): return false
    }
  }
}
