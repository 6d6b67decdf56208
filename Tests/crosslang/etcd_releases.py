"""Finds the programs of etcd, and adapts flags to their version.

A release is "3.4" or "3.5", which Tests/install unpacks, or the path of a folder with the programs of any etcd."""

import functools
import os
import pathlib
import subprocess

_BUILD = pathlib.Path(__file__).resolve().parents[2] / ".build"
# Debian's own etcd, and that of Debian's next release.
ETCD_FOLDERS = {"3.4": _BUILD / "etcd/usr/bin", "3.5": _BUILD / "newer-etcd/usr/bin"}


def _chosen(default: str) -> str:
    release = os.environ.get("MARTLET_ETCD") or default
    if release in ETCD_FOLDERS:
        return release
    if not pathlib.Path(release, "etcd").is_file():
        raise SystemExit(f"MARTLET_ETCD must be 3.4, 3.5 or a folder that contains etcd, but is {release}")
    return os.path.abspath(release)


# The server of a test that names no release.
ETCD_RELEASE = _chosen("3.4")
# The server of the benchmarks and comparisons that need at least 3.5.
COMPARED_ETCD = _chosen("3.5")

_V2_FLAGS = {"enable-v2", "experimental-enable-v2v3"}
_FEATURE_GATES = {
    "experimental-compact-hash-check-enabled": "CompactHashCheck",
    "experimental-enable-lease-checkpoint": "LeaseCheckpoint",
    "experimental-enable-lease-checkpoint-persist": "LeaseCheckpointPersist",
    "experimental-initial-corrupt-check": "InitialCorruptCheck",
    "experimental-stop-grpc-service-on-defrag": "StopGRPCServiceOnDefrag",
    "experimental-txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
}


def etcd_program(name: str, release: str = ETCD_RELEASE) -> str:
    """The path of `etcd`, `etcdctl` or, since 3.5, `etcdutl`."""
    return str(pathlib.Path(ETCD_FOLDERS.get(release, release), name))


@functools.cache
def etcd_name(release: str = ETCD_RELEASE) -> str:
    """With the version that the program reports, such as `etcd 3.5.16`."""
    output = subprocess.check_output([etcd_program("etcd", release), "--version"], env={}, text=True)
    return f"etcd {output.splitlines()[0].split()[-1]}"


def is_older(release: str, version: str) -> bool:
    """Whether a release precedes a minor version, such as "3.6"."""
    own = release if release in ETCD_FOLDERS else etcd_name(release).removeprefix("etcd ")
    return [*map(int, own.split(".")[:2])] < [*map(int, version.split("."))]


def has_v2_api(release: str) -> bool:
    return is_older(release, "3.6")


def adapted_flags(flags: list[str], release: str) -> list[str]:
    """Since 3.6, the flags of the v2 API are gone, and the experimental ones have lost their prefix or become feature gates."""
    if is_older(release, "3.6"):
        return flags
    kept, gates = [], []
    for flag in flags:
        name, _, value = flag.removeprefix("--").partition("=")
        if name in _FEATURE_GATES:
            gates.append(f"{_FEATURE_GATES[name]}={value or 'true'}")
        elif name not in _V2_FLAGS:
            kept.append(flag.replace("experimental-", "", 1) if name.startswith("experimental-") else flag)
    return kept + ([f"--feature-gates={','.join(gates)}"] if gates else [])
