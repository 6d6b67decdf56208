"""The contents of the stores. Keys begin with `k/`, and have a number that `distinct` finds in any output."""

import itertools
import random
import re
from collections.abc import Iterable

from growth.case import Data
from growth.rpc import Fields, prefix
from growth.trial import Trial

TXN_OPERATIONS, TXN_BYTES = 128, 1 << 20
VALUE_BYTES, LARGE_VALUE_BYTES = 200, 100_000
DIRECTORY_KEYS = 100
# Enough to make a reader of pages expect small values.
SMALL_KEYS_BEFORE_LARGE = 5000
LEASE, LEASE_SECONDS = 1, 36_000
USER, PASSWORD = "app", "secret"
ALL = prefix("k/")
_TEXT = random.Random(1).randbytes(1 << 19).hex().encode()


def key(number: int, directory: str = "") -> bytes:
    return f"k/{directory}key{number:07}".encode()


def value(number: int, size: int = VALUE_BYTES, label: bytes = b"value") -> bytes:
    """Text that compresses to about half."""
    start = number * 7919 % (len(_TEXT) - size)
    return (b"%s%07d " % (label, number) + _TEXT[start:start + size])[:size]


def distinct(output: bytes, label: str = "key") -> int:
    return len(set(re.findall(label.encode() + rb"\d{7}", output)))


def pairs(count: int, label: bytes = b"value", **fields: object) -> Iterable[Fields]:
    return ({"key": key(number), "value": value(number, label=label), **fields} for number in range(count))


def write(trial: Trial, puts: Iterable[Fields], value_bytes: int = VALUE_BYTES) -> None:
    operations, size = ({"request_put": put} for put in puts), min(TXN_OPERATIONS, TXN_BYTES // value_bytes)
    batches = iter(lambda: list(itertools.islice(operations, size)), [])
    trial.rpc.many("KV/Txn", ({"success": batch} for batch in batches), in_flight=4)


def grant(trial: Trial, count: int) -> None:
    """The IDs begin with LEASE."""
    trial.rpc.many("Lease/LeaseGrant", ({"ID": LEASE + number, "TTL": LEASE_SECONDS} for number in range(count)))


def fill_flat(trial: Trial) -> None:
    write(trial, pairs(trial.size))


def fill_rewritten(trial: Trial) -> None:
    write(trial, pairs(trial.size, b"old"))
    fill_flat(trial)


def revision_before_rewrite(trial: Trial) -> int:
    return (trial.rpc.revision() + 1) // 2


def fill_directories(trial: Trial, keys: int = DIRECTORY_KEYS) -> None:
    write(trial, ({"key": key(number, f"dir{number // keys:07}/"), "value": value(number)}
                  for number in range(trial.size * keys)))


def fill_mixed(trial: Trial) -> None:
    write(trial, ({"key": b"k/a/%d" % number, "value": b"v"} for number in range(SMALL_KEYS_BEFORE_LARGE)))
    write(trial, ({"key": key(number, "b/"), "value": value(number, LARGE_VALUE_BYTES)} for number in range(trial.size)),
          LARGE_VALUE_BYTES)


def fill_leases(trial: Trial) -> None:
    grant(trial, trial.size)
    write(trial, (put | {"lease": LEASE + number} for number, put in enumerate(pairs(trial.size))))


def fill_one_lease(trial: Trial) -> None:
    grant(trial, 1)
    write(trial, pairs(trial.size, lease=LEASE))


def fill_versions(trial: Trial) -> None:
    trial.rpc.many("KV/Put", (put | {"key": key(0)} for put in pairs(trial.size)))


def add_user(trial: Trial, ranges: Iterable[Fields] = (ALL,)) -> None:
    """Enables authentication, with root and with USER, who may read and write the ranges."""
    for name in ("root", USER):
        trial.rpc.call("Auth/UserAdd", name=name, password=PASSWORD)
        trial.rpc.call("Auth/RoleAdd", name=name)
        trial.rpc.call("Auth/UserGrantRole", user=name, role=name)
    trial.rpc.many("Auth/RoleGrantPermission", ({"name": USER, "perm": {"permType": "READWRITE", **each}} for each in ranges))
    trial.rpc.call("Auth/AuthEnable")


def fill_permissions(trial: Trial) -> None:
    fill_flat(trial)
    add_user(trial, ({"key": key(number)} for number in range(trial.size)))


def fill_restricted(trial: Trial) -> None:
    fill_flat(trial)
    add_user(trial)


def fill_accounts(trial: Trial) -> None:
    names = [(f"user{number:07}", f"role{number:07}") for number in range(trial.size)]
    trial.rpc.many("Auth/RoleAdd", ({"name": role} for _, role in names))
    trial.rpc.many("Auth/RoleGrantPermission", ({"name": role, "perm": {"permType": "READWRITE", **prefix(f"k/{user}/")}}
                                               for user, role in names))
    trial.rpc.many("Auth/UserAdd", ({"name": user, "options": {"no_password": True}} for user, _ in names))
    trial.rpc.many("Auth/UserGrantRole", ({"user": user, "role": role} for user, role in names))


def set_limits(trial: Trial) -> None:
    trial.rpc.many("Limits/SetLimit", ({"limit": {"name": f"k/dir{number:07}/".encode(), "keys": 1000}}
                                       for number in range(trial.size)))


def fill_limited(trial: Trial) -> None:
    fill_directories(trial)
    set_limits(trial)


FLAT = Data("keys", 10_000, fill_flat)
FEW = FLAT.sized(2000)
REWRITTEN = Data("keys with two versions", 5000, fill_rewritten)
DIRECTORIES = Data(f"directories of {DIRECTORY_KEYS} keys", 50, fill_directories)
SPARSE = Data("directories of one key", 2000, lambda trial: fill_directories(trial, keys=1))
MIXED = Data("values of 100 kB after 5,000 small keys", 300, fill_mixed)
LEASES = Data("keys with a lease each", 300, fill_leases)
FEW_LEASES = LEASES.sized(50)
ONE_LEASE = Data("keys on one lease", 5000, fill_one_lease)
VERSIONS = Data("versions of a key", 300, fill_versions)
RESTRICTED = Data("keys of a user without the root role", 5000, fill_restricted)
PERMISSIONS = Data("permissions of a user, with a key each", 100, fill_permissions)
ACCOUNTS = Data("users with a role each", 40, fill_accounts)
MANY_ACCOUNTS = ACCOUNTS.sized(400)
LIMITED = Data(f"directories of {DIRECTORY_KEYS} keys with a limit each", 100, fill_limited)
