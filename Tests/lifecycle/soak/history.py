"""One window of the clients' history, which is checked and then forgotten.

The checker's model begins with an empty store at revision 1. Each window therefore has its own
keys, and its revisions are shifted. A late write of an earlier window cannot affect it."""

import pathlib

import cluster_load
from cluster_load import Load, Row, Watcher, eventually


class Window(Load):
    def __init__(self, cluster, number: int, seed: int, rate: float):
        # The clients and watchers read these constants. Only one window exists at a time.
        prefix = b"load/%d" % number
        cluster_load.KEYS = [b"%s/a/%d" % (prefix, key) for key in range(5)]
        cluster_load.FIRST_KEY, cluster_load.LAST_KEY = prefix + b"/a/", prefix + b"/a0"
        cluster_load.END_KEY, cluster_load.WATCHED_END = prefix + b"/end", prefix + b"0"
        cluster_load.PAUSE_SECONDS = len(cluster.members) / rate
        super().__init__(cluster.app, cluster.members, len(cluster.members), seed, stays=True)
        self.base = self.api.call(self.members[0], "KV", "DeleteRange",
                                  key=b"load/", range_end=b"load0").header.revision
        self.watchers = [self.watcher(at) for at in range(len(self.members))]

    def watcher(self, at: int) -> Watcher:
        watcher = Watcher(self.api, self.members, at)
        watcher.next_revision = self.base + 1
        return watcher

    def finish(self) -> tuple[list[Row], int]:
        """Stops the clients and checks the watchers. Returns the history and its last revision."""
        self.halt_clients()
        self.api.call(self.members[0], "KV", "Put", key=cluster_load.END_KEY)
        replay = self.watcher(0)
        replay.start()
        self.watchers.append(replay)
        eventually("all watchers see the last write",
                   lambda: not any(watcher.is_alive() for watcher in self.watchers))
        self.raise_faults()
        for watcher in self.watchers:
            cluster_load.check_seen(watcher.events, replay.events)

        events = {}
        for revision, kind, key, value in replay.events:
            events.setdefault(revision, []).append(self.event(kind, key, value))
        last = max(events)
        for revision in range(self.base + 1, last):
            events.setdefault(revision, [self.event("PUT", b"background", b"")])
        rows = [row for client in self.clients for row in client.rows]
        rows = cluster_load.complete(self.api, rows, events)
        for row in rows:
            row.revision -= self.base - 1
            shift(row.request, self.base - 1)
            if row.response is not None:
                shift(row.response, self.base - 1)
        return rows, last

    def event(self, kind, key: bytes, value: bytes):
        return self.api.pb.WatchResponse().events.add(type=kind, kv={"key": key, "value": value})


def shift(message, offset: int) -> None:
    for field, value in message.ListFields():
        if field.message_type is not None:
            for part in [value] if hasattr(value, "ListFields") else value:
                shift(part, offset)
        elif field.name.endswith("revision") and value:
            setattr(message, field.name, value - offset)


def make_read_stale(rows: list[Row]) -> None:
    """Gives the last list the response of the first one, which the check must reject."""
    lists = sorted((row for row in rows if row.kind == "range" and row.request.range_end),
                   key=lambda row: row.call)
    lists[-1].response, lists[-1].revision = lists[0].response, lists[0].revision


def check(rows: list[Row], path: pathlib.Path) -> None:
    done = cluster_load.run_checker(cluster_load.text_of(rows), path)
    assert done.returncode == 0, f"{path}: {done.stdout}{done.stderr}"
