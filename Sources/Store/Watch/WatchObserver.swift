/// Follows the watches of a hub, on the hub's thread. It must not call the hub.
///
/// A slot is a small number that names a watch until its removal, and is then reused.
package protocol WatchObserver: AnyObject {
  func watchAdded(slot: Int)
  func watchRemoved(slot: Int)
  func eventsSent(slot: Int, events: Int, bytes: Int)
}
