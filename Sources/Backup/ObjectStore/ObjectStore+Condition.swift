package import MartletThreads
import Synchronization

// What a bucket's store observes besides the results of its calls.
extension ObjectStore {
  /// Why the last renewal of temporary credentials has failed. The previous ones may still work.
  package var renewalFailure: String? { (self as? S3Store)?.client.renewalFailure }

  /// When bytes of an object last arrived, which tells a slow download from a silent server.
  package var lastDownload: MonotonicTime? { (self as? S3Store)?.downloadTime.withLock { $0 } }
}
