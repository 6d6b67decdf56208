/// What the file at `member/snap/db` is to the store. It decides whether that file may be replaced, and has no I/O.
enum StoreLinkState {
  case missing
  /// A symbolic link to the store's path.
  case symbolic
  /// A second name of the store's file.
  case current
  /// A file that was the store until that was replaced or set aside.
  case outdated
  /// The store's file, whose content has been overwritten with a database of etcd.
  case overwritten
  /// A store, while the member has no other.
  case onlyStore
  /// A store that someone else has put there. It may differ from the member's.
  case copy
  /// A database of etcd, or an unknown file.
  case foreign

  struct File {
    enum Content { case store, etcd, other }

    var device: UInt64
    var inode: UInt64
    var nameCount: Int
    var content: Content
  }

  /// `isMarked` means that a member or a restore has linked the file. A repair may leave a member without a store on purpose.
  init(
    link: File?,
    store: File?,
    isSymbolic: Bool,
    isMarked: Bool,
    isStoreMarked: Bool,
    isRepairing: Bool
  ) {
    guard let link else {
      self = isSymbolic ? .symbolic : .missing
      return
    }
    let lacksStore = store == nil || store?.content == .etcd
    let isSetAside = isRepairing || (isMarked && link.nameCount > 1)
    // The store has lost its link, and the files of a restore have brought their own marker.
    let isMovedIn: Bool = isStoreMarked && store?.nameCount == 1 && !isRepairing
    self =
      if link.device == store?.device, link.inode == store?.inode {
        link.content == .etcd ? .overwritten : isSymbolic ? .symbolic : .current
      } else if link.content == .etcd {
        .foreign
      } else if link.content == .store, lacksStore, !isSetAside {
        .onlyStore
      } else if isMarked, !isMovedIn {
        .outdated
      } else {
        // The copy of a directory has a store with a damaged header twice.
        link.content == .store || store?.content == .other ? .copy : .foreign
      }
  }
}
