"""The commands of martletctl. `ctl` is etcdctl on etcd, while `martletctl` is the same program on both servers."""

from growth import shapes
from growth.case import Case, Data, Step, never, since
from growth.commands import command, has_old_values, leaves, lists, prints, writes
from growth.shapes import (
    ACCOUNTS,
    DIRECTORIES,
    DIRECTORY_KEYS,
    FEW,
    FEW_LEASES,
    FLAT,
    LEASES,
    LIMITED,
    MANY_ACCOUNTS,
    MIXED,
    ONE_LEASE,
    PERMISSIONS,
    RESTRICTED,
    REWRITTEN,
    SPARSE,
    VERSIONS,
    key,
)
from growth.trial import Trial


def fill_line(trial: Trial) -> None:
    trial.rpc.call("KV/Put", key=key(0), value=b"a" * trial.size)


def watch(trial: Trial) -> None:
    with trial.measured():
        running = trial.spawn("ctl watch k/ --prefix --rev=1")
        trial.wait_until(lambda: running.path.stat().st_size >= trial.size * len(b"PUT\n\n\n" + key(0) + shapes.value(0)))
    assert shapes.distinct(running.output()) == trial.size


def transaction(trial: Trial) -> None:
    trial.restart(f"--max-txn-ops={trial.size}")
    puts = b"".join(b"put %s value\n" % key(number) for number in range(trial.size))
    with trial.measured():
        trial.spawn("ctl txn").finish(stdin=b"\n" + puts + b"\n\n")
    assert trial.rpc.count() == trial.size


def edit(trial: Trial) -> None:
    with trial.measured():
        trial.spawn(f"martletctl edit {key(0).decode()}", {"EDITOR": "sed -i s/a/b/"}).finish()
    assert trial.rpc.call("KV/Range", key=key(0)).kvs[0].value == b"b" + b"a" * (trial.size - 1)


def mirror(is_live: bool = False) -> Step:
    """The CPU time and the syncs are those of both servers."""
    def run(trial: Trial) -> None:
        other = trial.other_member()
        trial.start(other)
        destination, line = trial.connect(other.endpoint), f"ctl make-mirror --prefix=k/ --dest-prefix=k/ {other.endpoint}"
        if is_live:
            trial.rpc.call("KV/Put", key=key(0))
            trial.spawn(line)
            trial.wait_until(destination.count)
        with trial.measured():
            if is_live:
                trial.rpc.many("KV/Put", shapes.pairs(trial.size))
            else:
                trial.spawn(line)
            count = trial.rpc.count()
            trial.wait_until(lambda: destination.count() == count)
    return run


def imported(name: str, flags: str = "") -> Step:
    return command(f"martletctl import {name} {flags}", leaves(), f"martletctl export k/ -o {name}", "martletctl del k/ --prefix")


def search_line(pattern: str) -> Step:
    return command(f"martletctl search --regex '{pattern}' k/", lambda _, output: b"k/" not in output, status=1)


def has_every_user(trial: Trial, _: bytes) -> bool:
    return len(trial.rpc.call("Auth/UserList").users) == trial.size


def clear_accounts(trial: Trial) -> None:
    (trial.folder / "none.yaml").write_text("roles: {}\nusers: {}\n")
    trial.run("martletctl apply --prune none.yaml")


LINE = Data("bytes in one line", 40_000, fill_line)
EXPORT = command("martletctl export k/", lists())
SEARCH = command("martletctl search value0 k/", lists())
TREE = "martletctl get k/ --prefix --tree"
TTLS = command("martletctl get k/ --prefix --ttl", lists())
DIFF = command("martletctl diff k/ --rev=1", lists())
LS = command("martletctl ls k/", lists("dir"))
UNDO = command("martletctl undo k/ --rev={old_revision} --yes", has_old_values)
APPLY = command("martletctl apply all.yaml", has_every_user, "martletctl cluster export -o all.yaml", clear_accounts)
CASES = [
    Case("get", FLAT, command("ctl get k/ --prefix", lists())),
    Case("get-json", FLAT, command("ctl get k/ --prefix -w json", prints('"count":{size}'))),
    Case("get-fields", FLAT, command("ctl get k/ --prefix -w fields", lists())),
    Case("get-mixed", MIXED, command("ctl get k/ --prefix", lists())),
    Case("get-stream", FLAT, command("ctl get k/ --prefix --stream", lists()), since("3.7")),
    Case("get-decode", FLAT, command("martletctl get k/ --prefix --decode", lists()), never),
    Case("get-tree", DIRECTORIES, command(TREE, lists(times=DIRECTORY_KEYS)), never),
    Case("get-tree-mixed", MIXED, command(TREE, lists()), never),
    Case("get-ttl", LEASES, TTLS, never),
    Case("get-ttl-distant", FEW_LEASES, TTLS, never, is_distant=True),
    Case("del", FLAT, command("ctl del k/ --prefix --prev-kv", lists())),
    Case("txn", Data("operations", 1000), transaction),
    Case("watch", FLAT, watch),
    Case("edit", LINE, edit, never),
    Case("ls", FLAT, command("martletctl ls k/", lists())),
    Case("ls-sparse", SPARSE, LS, never),
    Case("ls-distant", DIRECTORIES, LS, is_distant=True),
    Case("ls-user", PERMISSIONS, command("martletctl ls k/ {user}", lists()), never),
    Case("search", FLAT, SEARCH),
    Case("search-mixed", MIXED, SEARCH, never),
    Case("search-any-case", FLAT, command("martletctl search -i VALUE0 k/", lists()), never),
    Case("search-regex", FLAT, command("martletctl search --regex 'value[0-9]+ ' k/", lists()), never),
    Case("search-regex-line", LINE, search_line("a.*b"), never),
    Case("export", FLAT, EXPORT),
    Case("export-yaml", FLAT, command("martletctl export k/ --format=yaml", lists()), never),
    Case("export-directory", SPARSE, command("martletctl export k/ -o out/", lambda trial, _: len(
        list(trial.folder.glob("out/**/key*"))) == trial.size), never),
    Case("export-mixed", MIXED, EXPORT),
    Case("export-user", RESTRICTED, command("martletctl export k/ {user}", lists()), never),
    Case("export-distant", FLAT, EXPORT, never, is_distant=True),
    Case("export-leases-distant", FEW_LEASES, EXPORT, never, is_distant=True),
    Case("import", FLAT, imported("all.json"), never),
    Case("import-yaml", FLAT, imported("all.yaml"), never),
    Case("import-directory", SPARSE, imported("out/"), never),
    Case("import-unchanged", FLAT, command("martletctl import all.json --prune --prefix=k/", leaves(),
                                           "martletctl export k/ -o all.json"), never),
    Case("import-distant", FEW, imported("all.json"), never, is_distant=True),
    Case("import-leases-distant", FEW_LEASES, imported("all.json", "--leased=renew"), never, is_distant=True),
    Case("diff", REWRITTEN, command("martletctl diff k/ --rev={old_revision}", lists()), never),
    Case("diff-mixed", MIXED, DIFF, never),
    Case("diff-file", FLAT, command("martletctl diff k/ all.json", lists(times=0), "martletctl export k/ -o all.json"), never),
    Case("cp", FLAT, command("martletctl cp k/ copy/", leaves("copy/")), never),
    Case("cp-leases-distant", FEW_LEASES, command("martletctl cp k/ copy/", leaves("copy/")), never, is_distant=True),
    Case("mv", FLAT, command("martletctl mv k/ moved/", leaves("moved/")), never),
    Case("history", REWRITTEN, command("martletctl history k/ --prefix", lists()), never),
    Case("history-versions", VERSIONS, command(f"martletctl history {key(0).decode()}", lists("value")), never),
    Case("history-versions-distant", VERSIONS, command(f"martletctl history {key(0).decode()}", lists("value")), never,
         is_distant=True),
    Case("undo", REWRITTEN, UNDO, never),
    Case("undo-distant", REWRITTEN.sized(1000), UNDO, never, is_distant=True),
    Case("usage", SPARSE, command("martletctl usage k/ --limit={size}", lists("dir")), never),
    Case("usage-mixed", MIXED, command("martletctl usage k/", prints("k/b/")), never),
    Case("lease-list", LEASES, command("ctl lease list", prints("found {size} leases"))),
    Case("lease-keys", ONE_LEASE, command("ctl lease timetolive 1 --keys", lists())),
    Case("lease-revoke", ONE_LEASE, command("ctl lease revoke 1", leaves(times=0))),
    Case("mirror", FLAT.sized(300), mirror()),
    Case("mirror-live", Data("puts from 64 writers", 200), mirror(is_live=True)),
    Case("mirror-large", FLAT, mirror(), never),
    Case("compaction", REWRITTEN, command("ctl compaction {revision} --physical", prints("compacted revision"))),
    Case("defrag", FLAT, command("ctl defrag", leaves())),
    Case("scrub", FLAT, command("martletctl scrub", leaves()), never),
    Case("hashkv", FLAT, command("ctl endpoint hashkv", prints("{endpoint}, "))),
    Case("snapshot-save", FLAT, command("ctl snapshot save s.db", writes("s.db"))),
    Case("snapshot-save-mixed", MIXED, command("ctl snapshot save s.db", writes("s.db"))),
    Case("status", LIMITED, command("martletctl status", prints("m1")), never),
    Case("top", SPARSE, command("martletctl top --count=1 --by=prefix", prints("k/dir"), lambda trial: shapes.fill_directories(
        trial, keys=1)), never),
    Case("debug-bundle", LIMITED, command("martletctl debug bundle b.tar.gz", writes("b.tar.gz")), never),
    Case("limit-list", LIMITED, command("martletctl limit list", lists("dir")), never),
    Case("limit-set", FLAT, command("martletctl limit set --prefix=k/ --keys=100000000", prints("k/")), never),
    Case("user-list", ACCOUNTS, command("ctl user list", lists("user"))),
    Case("role-list", ACCOUNTS, command("ctl role list", lists("role"))),
    Case("role-get", PERMISSIONS, command("ctl role get app {user}", lists())),
    Case("user-get", PERMISSIONS, command("ctl user get app --detail {user}", lists())),
    Case("cluster-export", MANY_ACCOUNTS, command("martletctl cluster export", lists("user")), never),
    Case("cluster-export-distant", ACCOUNTS, command("martletctl cluster export", lists("user")), never, is_distant=True),
    Case("apply", MANY_ACCOUNTS, APPLY, never),
    Case("apply-distant", ACCOUNTS, APPLY, never, is_distant=True),
]
