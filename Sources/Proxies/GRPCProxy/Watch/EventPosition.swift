/// A place in the sequence of events: before the event with this number, counted from 0, of a revision. The
/// events of one revision may come in several fragments, so a watch can stop between them.
struct EventPosition: Comparable {
  var revision: Int64
  var number = 0

  static func < (left: Self, right: Self) -> Bool {
    (left.revision, left.number) < (right.revision, right.number)
  }
}
