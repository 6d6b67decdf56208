"""The commands for snapshots, backups and the directories of stopped members. `utl` is etcdutl on etcd."""

import shutil

import backups

from growth import shapes
from growth.case import Case, Data, never, since
from growth.commands import Check, command, expand, has_old_values, leaves, lists, prints, writes
from growth.shapes import FLAT, MIXED, REWRITTEN
from growth.trial import Trial

SAVE = "ctl snapshot save s.db"
FOUNDING = "--data-dir={data} --name=m1 --initial-cluster=m1={peer} --initial-advertise-peer-urls={peer}"
STOP = Trial.stop


def erase(trial: Trial) -> None:
    trial.stop()
    shutil.rmtree(trial.member.data)


def serves(trial: Trial, _: bytes) -> bool:
    trial.start()
    return trial.rpc.count() >= trial.size


def has_hash(_: Trial, output: bytes) -> bool:
    return b'"hash"' in output


def has_puts(_: Trial, output: bytes) -> bool:
    return b"\tput" in output


def move_away(trial: Trial) -> None:
    trial.stop()
    trial.member.data.rename(trial.folder / "old")


def start_backup(trial: Trial) -> None:
    (trial.folder / "backup").mkdir()
    trial.restart(expand("--backup-url={backup}", trial))


def await_backup(trial: Trial) -> None:
    revision = trial.rpc.revision()
    trial.wait_until(lambda: backups.latest_revision(trial.folder / "backup") >= revision)


def back_up(trial: Trial) -> None:
    """The base snapshot has the first versions of the keys, and the log that follows it has the second."""
    start_backup(trial)
    await_backup(trial)
    shapes.fill_flat(trial)
    await_backup(trial)


def fill_old(trial: Trial) -> None:
    shapes.write(trial, shapes.pairs(trial.size, b"old"))


def follow_and_promote(trial: Trial) -> None:
    back_up(trial)
    trial.stop()
    standby = trial.other_member(expand("--standby-of={backup}", trial))
    trial.route_through(standby.endpoint)
    with trial.measured():
        trial.start(standby)
        trial.spawn("martletctl standby promote --yes").finish()
    assert trial.rpc.call("KV/Range", key=shapes.key(trial.size - 1)).kvs[0].value.startswith(b"value")


def verify_at_etcd(trial: Trial) -> None:
    """The server of the measurement is etcd."""
    trial.stop()
    trial.run(expand(TO_ETCD_SAVE, trial))
    trial.run(expand(TO_ETCD_RESTORE, trial))
    trial.member.kind = "etcd"
    trial.start()
    with trial.measured():
        done = trial.spawn("martletutl migrate to-etcd verify .", {"ETCDCTL_ENDPOINTS": trial.endpoint}).finish()
    assert str(trial.size).encode() in done.output().replace(b",", b""), done.output()


def serves_as(kind: str) -> Check:
    def check(trial: Trial, output: bytes) -> bool:
        trial.member.kind = kind
        return serves(trial, output)
    return check


def convert_to_etcd(trial: Trial) -> None:
    """Leaves the directory of an etcd that has run and stopped."""
    trial.run(SAVE)
    erase(trial)
    trial.member.kind = "etcd"
    trial.run(expand(f"etcdutl snapshot restore s.db {FOUNDING}", trial))
    trial.start()
    trial.stop()


OLD = Data("keys with two versions, one of them in the backup's log", REWRITTEN.size, fill_old)
TO_ETCD_SAVE = "martletutl migrate to-etcd save . -- {flags}"
TO_ETCD_RESTORE = "martletutl migrate to-etcd restore . -- {flags}"
TAKE_OVER = "martletutl migrate take-over --data-dir={data}"
RESTORE = command(f"utl snapshot restore s.db {FOUNDING}", serves, SAVE, erase)
CASES = [
    Case("snapshot-status", FLAT, command("utl snapshot status s.db -w json", has_hash, SAVE, STOP)),
    Case("snapshot-restore", FLAT, RESTORE),
    Case("snapshot-restore-mixed", MIXED, RESTORE),
    Case("offline-snapshot", FLAT, command("martletutl snapshot save s.db --data-dir={data}", writes("s.db"), STOP), never),
    Case("offline-hashkv", FLAT, command("utl hashkv s.db -w json", has_hash, SAVE, STOP), since("3.6")),
    Case("offline-defrag", FLAT, command("utl defrag --data-dir={data}", serves, STOP)),
    Case("offline-keys", FLAT, command("martletutl db keys --data-dir={data}", lists(), STOP), never),
    Case("offline-stats", FLAT, command("martletutl db stats --data-dir={data} -w json", prints("{size}"), STOP), never),
    Case("offline-metadata", shapes.MANY_ACCOUNTS, command("martletutl db metadata --data-dir={data}", prints("{size} users"), STOP), never),
    Case("offline-log", shapes.VERSIONS, command("martletutl log --data-dir={data}", has_puts, STOP), never),
    Case("offline-recover", FLAT, command("martletutl recover --data-dir={data} --yes", serves, STOP), never),
    Case("offline-detach", FLAT, command(f"martletutl detach --from=old {FOUNDING}", serves, move_away), never),
    Case("backup-list", OLD, command("martletutl backup list --from={backup} -w json", prints("revision"), back_up), never),
    Case("backup-verify", OLD, command("martletutl backup verify --from={backup}", prints("{revision}"), back_up), never),
    Case("backup-get", OLD, command("martletutl backup get k/ --from={backup}", lists("value"), back_up), never),
    Case("backup-restore", OLD, command(f"martletutl backup restore --from={{backup}} {FOUNDING}", serves, back_up, erase), never),
    Case("backup-undo", OLD, command("martletctl undo k/ --rev={old_revision} --from={backup} --yes", has_old_values, back_up,
                                     "martletctl compaction {revision}"), never),
    Case("backup-standby", OLD, follow_and_promote, never),
    Case("migrate-rehearse", FLAT, command("martletutl migrate rehearse s.db -w json", prints("milliseconds"), SAVE, STOP), never),
    Case("migrate-take-over", FLAT, command(TAKE_OVER, serves_as("martlet"), convert_to_etcd), never),
    Case("migrate-revert", FLAT, command("martletutl migrate revert --data-dir={data}", serves, convert_to_etcd, TAKE_OVER), never),
    Case("to-etcd-check", FLAT, command("martletutl migrate to-etcd check s.db -- {flags}", leaves(), SAVE), never),
    Case("to-etcd-save", FLAT, command(TO_ETCD_SAVE, lambda trial, _: any(trial.folder.glob("*.db")), STOP), never),
    Case("to-etcd-restore", FLAT, command(TO_ETCD_RESTORE, serves_as("etcd"), STOP, TO_ETCD_SAVE), never),
    Case("to-etcd-verify", FLAT.sized(50_000), verify_at_etcd, never),
]
